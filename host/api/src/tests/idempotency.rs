//! Tests of idempotency keys on every path that submits commands.

use super::{
    authorization::reason_of,
    batches,
    http::call,
    metrics::{scrape, value},
    test_server::serve,
};
use quorate_end_to_end::plain_http::send_request;
use quorate_proto::{
    reason,
    v1::{self, commands_client::CommandsClient, submit_stream_response::Result as Streamed},
};
use tonic::Request;

const GROUP: &str = "acme/there";
const COMMANDS: &str = "POST /v1/groups/acme/there/commands";
const KEY: &str = "order-7";
const HEADER: &str = "idempotency-key: order-7\r\n";

fn add(key: &str) -> v1::SubmitRequest {
    v1::SubmitRequest {
        group: GROUP.into(),
        command: "add".into(),
        ticket: None,
        idempotency_key: key.into(),
        route: None,
    }
}

fn with_metadata<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("idempotency-key", KEY.parse().unwrap());
    request
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_key_deduplicates_across_unary_streaming_batch_and_http_requests() {
    let server = serve(&[GROUP]).await;
    let mut client = CommandsClient::new(server.channel.clone());
    let first = client.submit(add(KEY)).await.unwrap().into_inner();
    assert!(!first.repeated);
    let again = client.submit(with_metadata(add(""))).await.unwrap().into_inner();
    assert_eq!((again.repeated, again.position), (true, first.position));

    let v1::SubmitRequest { group, command, idempotency_key, .. } = add(KEY);
    let request = v1::SubmitStreamRequest { group, command, idempotency_key, ..Default::default() };
    let mut responses = client.submit_stream(tokio_stream::iter([request])).await.unwrap().into_inner();
    assert_eq!(responses.message().await.unwrap().unwrap().result, Some(Streamed::Applied(again)));

    let mut batch = batches::BatchClient::open(&server, "").await.unwrap();
    let keyed = |sequence, command: &'static str| v1::BatchedCommand {
        idempotency_key: KEY.into(),
        ..batches::command(sequence, 1, command)
    };
    batch.send(&[(1, GROUP)], [keyed(1, "add"), keyed(2, "other")]);
    assert_eq!(Vec::from_iter(batch.answers(2).await.into_values()), ["add", reason::IDEMPOTENCY_KEY_REUSED]);

    let time_ms = first.position.unwrap().time_ms.to_string();
    for header in [HEADER, "idempotency-key: \"order-7\"\r\n"] {
        let response = send_request(&server.address, COMMANDS, header, b"add").await;
        let headers =
            ["quorate-repeated", "quorate-ordinal", "quorate-time-ms"].map(|name| response.header(name));
        assert_eq!(headers, [Some("true"), Some("0"), Some(&time_ms)]);
    }
    assert_eq!(send_request(&server.address, COMMANDS, HEADER, b"other").await.status, 409);
    let (_, described) = call(&server, "Groups/Describe", r#"{"name": "acme/there"}"#).await;
    assert_eq!(described["replica"]["idempotencyKeys"], "1", "{described}");
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_key_is_refused_if_malformed_conflicting_unsupported_or_over_limit() {
    let server = serve(&["acme/other"]).await;
    server
        .create_group_with_limits(
            GROUP,
            v1::GroupLimits { idempotency_keys_max: Some(1), ..Default::default() },
        )
        .await;
    let long = "k".repeat(256);
    for key in
        ["", "\"\"", "\"open", "\"a\"b", "ü", &long, "a\r\nidempotency-key: b", "a\r\nquorate-ticket: 1.1.1"]
    {
        let response =
            send_request(&server.address, COMMANDS, &format!("idempotency-key: {key}\r\n"), b"add").await;
        assert_eq!(response.status, 400, "{key}");
    }
    for route in ["POST /quorate.v1.Commands/Submit", "POST /v1/groups/acme/there/sessions"] {
        let response = send_request(&server.address, route, HEADER, b"").await;
        assert!(response.status == 400 && response.body.contains("idempotency-key"), "{response:?}");
    }
    let mut client = CommandsClient::new(server.channel.clone());
    for status in [
        client.submit(with_metadata(add("different"))).await.unwrap_err(),
        client.submit(add("line\n")).await.unwrap_err(),
        client.batch(with_metadata(tokio_stream::empty::<v1::BatchRequest>())).await.unwrap_err(),
    ] {
        assert_eq!(reason_of(&status), reason::INVALID_ARGUMENT);
    }
    client.submit(add("first")).await.unwrap();
    assert_eq!(reason_of(&client.submit(add("second")).await.unwrap_err()), reason::IDEMPOTENCY_KEYS_FULL);
    assert_eq!(value(&scrape(&server).await, "quorate_groups_idempotency_nearly_full"), Some(1.0));
}
