//! Tests of the whole gRPC server, over a real connection.

use super::test_server::serve;
use crate::{MESSAGE_BYTES_MAX, bind};
use bytes::Bytes;
use quorate_proto::{
    errors, reason,
    v1::{self, commands_client::CommandsClient, groups_client::GroupsClient, nodes_client::NodesClient},
};
use quorate_replica::ports::COMMAND_BYTES_MAX;
use tonic::{Code, Status, transport::Channel};
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};
use tonic_reflection::pb::v1::{
    ServerReflectionRequest, server_reflection_client::ServerReflectionClient,
    server_reflection_request::MessageRequest, server_reflection_response::MessageResponse,
};
use tonic_types::StatusExt;

#[tokio::test(flavor = "multi_thread")]
async fn command_and_query_are_answered() {
    let server = serve(&["acme/there"]).await;
    let response = server.submit("acme/there", "add").await.expect("an answer");
    assert!(response.position.is_some_and(|position| position.index > 0 && position.time_ms > 0));
    let outcome = response.outcome.expect("an outcome");
    assert!(outcome.fuel > 0);
    assert_eq!(outcome.result, Some(v1::outcome::Result::Reply(Bytes::from_static(b"add"))));

    let mut client = CommandsClient::new(server.channel.clone());
    let request = v1::QueryRequest {
        group: "acme/there".to_owned(),
        request: Bytes::from_static(b"get"),
        ..v1::QueryRequest::default()
    };
    let response = client.query(request.clone()).await.expect("an answer").into_inner();
    let outcome = response.outcome.and_then(|outcome| outcome.result);
    assert_eq!(outcome, Some(v1::outcome::Result::Reply(Bytes::from_static(b"get"))));
    let unknown = v1::QueryRequest { consistency: 99, ..request };
    let status = client.query(unknown).await.expect_err("no such consistency");
    assert_eq!(status.code(), Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread")]
async fn error_has_reason_cause_and_remedy() {
    let server = serve(&[]).await;
    let mut client = CommandsClient::new(server.channel.clone());
    let request =
        v1::SubmitRequest { group: "acme/nowhere".to_owned(), command: Bytes::new(), ..Default::default() };
    let status = client.submit(request).await.expect_err("no such group");
    assert_eq!(status.code(), Code::NotFound);
    assert!(status.message().contains("acme/nowhere"));
    let info = status.get_details_error_info().expect("an ErrorInfo");
    assert_eq!(info.reason, reason::GROUP_NOT_FOUND);
    assert!(info.metadata.contains_key("cause") && info.metadata.contains_key("cure"));

    let request =
        v1::SubmitRequest { group: "no name".to_owned(), command: Bytes::new(), ..Default::default() };
    let status = client.submit(request).await.expect_err("the name is invalid");
    assert_eq!(status.get_details_error_info().expect("an ErrorInfo").reason, reason::INVALID_NAME);
}

#[tokio::test(flavor = "multi_thread")]
async fn oversized_message_is_refused_with_a_reason() {
    let server = serve(&["acme/there"]).await;
    let mut client = CommandsClient::new(server.channel.clone());
    let large = Bytes::from(vec![0; MESSAGE_BYTES_MAX]);
    let group = || "acme/there".to_owned();
    let reason_of = |status: &Status| status.get_details_error_info().expect("an ErrorInfo").reason;

    let request = v1::SubmitRequest { group: group(), command: large.clone(), ..Default::default() };
    let status = client.submit(request).await.expect_err("too large");
    assert_eq!(
        (status.code(), reason_of(&status)),
        (Code::InvalidArgument, reason::COMMAND_TOO_LARGE.to_owned())
    );

    let request = v1::QueryRequest { group: group(), request: large.clone(), ..v1::QueryRequest::default() };
    let status = client.query(request).await.expect_err("too large");
    assert_eq!(reason_of(&status), reason::REQUEST_TOO_LARGE);

    let request = |sequence, command| v1::SubmitStreamRequest {
        group: "acme/there".to_owned(),
        sequence,
        command,
        ..Default::default()
    };
    let requests = [request(1, Bytes::from_static(b"small")), request(2, large)];
    let mut responses =
        client.submit_stream(tokio_stream::iter(requests)).await.expect("a stream").into_inner();
    let first = responses.message().await.expect("no error").expect("an answer");
    assert_eq!(first.sequence, 1);
    let status = responses.message().await.expect_err("too large");
    assert_eq!(reason_of(&status), reason::COMMAND_TOO_LARGE);
}

/// Checks the statements about message sizes in `docs/grpc.md`.
#[tokio::test(flavor = "multi_thread")]
async fn largest_reply_needs_a_raised_client_receive_limit() {
    const RECEIVED_BYTES_MAX: usize = 17 * 1024 * 1024;
    let server = serve(&["acme/there"]).await;
    let bytes_max = Some(u64::from(COMMAND_BYTES_MAX));
    let limits = v1::GroupLimits {
        command_bytes_max: bytes_max,
        reply_bytes_max: bytes_max,
        ..v1::GroupLimits::default()
    };
    server.create_group_with_limits("acme/large", limits).await;
    let largest = Bytes::from(vec![b'x'; usize::try_from(COMMAND_BYTES_MAX).expect("the size fits")]);
    let request = v1::QueryRequest {
        group: "acme/large".to_owned(),
        request: largest.clone(),
        ..v1::QueryRequest::default()
    };
    let mut client = CommandsClient::new(server.channel.clone());
    let status =
        client.query(request.clone()).await.expect_err("gRPC clients accept at most 4 MiB by default");
    assert_eq!(status.code(), Code::OutOfRange);
    assert!(status.message().contains("the limit is: 4194304 bytes"), "{status:?}");

    let mut client = client.max_decoding_message_size(RECEIVED_BYTES_MAX);
    let response = client.query(request).await.expect("an answer").into_inner();
    let outcome = response.outcome.and_then(|outcome| outcome.result);
    assert!(outcome == Some(v1::outcome::Result::Reply(largest)), "the reply differs from the request");
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_are_listed_by_tenant_and_page() {
    let server = serve(&["b/2", "a/2", "a/1", "a/3"]).await;
    let mut client = GroupsClient::new(server.channel.clone());
    let mut names = Vec::new();
    let mut page_token = String::new();
    loop {
        let request = v1::ListGroupsRequest {
            tenant: "a".to_owned(),
            page_size: 2,
            page_token,
            include_detached: false,
            expand_ranges: false,
        };
        let page = client.list(request).await.expect("a page").into_inner();
        names.extend(page.groups.into_iter().map(|group| group.name));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    assert_eq!(names, ["a/1", "a/2", "a/3"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_status_reports_identity_and_version() {
    let server = serve(&[]).await;
    let mut client = NodesClient::new(server.channel.clone());
    let status = client.status(v1::NodeStatusRequest::default()).await.expect("a status").into_inner();
    assert_eq!((status.cluster.as_str(), status.id), ("test", 1));
    assert_eq!(status.version, env!("CARGO_PKG_VERSION"));
}

#[tokio::test(flavor = "multi_thread")]
async fn node_status_lists_replicas_with_or_without_paging() {
    let server = serve(&["a/1", "a/2"]).await;
    let mut client = NodesClient::new(server.channel.clone());
    let all = client.status(v1::NodeStatusRequest::default()).await.expect("a status").into_inner();
    let names = |status: &v1::NodeStatusResponse| {
        status.replicas.iter().map(|replica| replica.group_name.clone()).collect::<Vec<_>>()
    };
    assert_eq!(
        (names(&all), all.next_page_token.as_str()),
        (vec!["".into(), "a/1".into(), "a/2".into()], "")
    );
    let (mut found, mut page_token) = (Vec::new(), String::new());
    loop {
        let request = v1::NodeStatusRequest { page_size: 2, page_token };
        let page = client.status(request).await.expect("a page").into_inner();
        assert!(page.replicas.len() <= 2);
        found.extend(names(&page));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            break;
        }
    }
    assert_eq!(found, names(&all));
    let request = v1::NodeStatusRequest { page_token: "other".to_owned(), ..Default::default() };
    assert_eq!(
        client.status(request).await.expect_err("the page token is invalid").code(),
        Code::InvalidArgument
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn health_is_reported_for_server_and_each_service() {
    let server = serve(&[]).await;
    let mut client = HealthClient::new(server.channel.clone());
    for service in [
        "",
        "quorate.v1.Plugins",
        "quorate.v1.Groups",
        "quorate.v1.Commands",
        "quorate.v1.Consumers",
        "quorate.v1.Nodes",
    ] {
        let request = HealthCheckRequest { service: service.to_owned() };
        let status = client.check(request).await.expect(service).into_inner().status();
        assert_eq!(status, ServingStatus::Serving, "{service}");
    }
    let request = HealthCheckRequest { service: "quorate.v1.Nothing".to_owned() };
    assert_eq!(client.check(request).await.expect_err("unknown").code(), Code::NotFound);
}

async fn reflect(channel: Channel, request: MessageRequest) -> Result<MessageResponse, Status> {
    let request = ServerReflectionRequest { host: String::new(), message_request: Some(request) };
    let mut client = ServerReflectionClient::new(channel);
    let mut responses =
        client.server_reflection_info(tokio_stream::iter([request])).await.expect("a stream").into_inner();
    let response = responses.message().await?;
    Ok(response.and_then(|response| response.message_response).expect("a response"))
}

#[tokio::test(flavor = "multi_thread")]
async fn reflection_lists_public_services_but_not_peer_protocol() {
    let server = serve(&[]).await;
    let listed = reflect(server.channel.clone(), MessageRequest::ListServices(String::new())).await;
    let Ok(MessageResponse::ListServicesResponse(listed)) = listed else { panic!("{listed:?}") };
    let names: Vec<&str> = listed.service.iter().map(|service| service.name.as_str()).collect();
    for name in ["quorate.v1.Plugins", "quorate.v1.Groups", "quorate.v1.Commands", "quorate.v1.Nodes"] {
        assert!(names.contains(&name), "{names:?}");
    }
    assert!(names.iter().all(|name| !name.contains("peer")), "{names:?}");

    for symbol in ["quorate.v1.Commands.SubmitStream", "google.rpc.ErrorInfo", "google.rpc.Status"] {
        let found =
            reflect(server.channel.clone(), MessageRequest::FileContainingSymbol(symbol.to_owned())).await;
        let Ok(MessageResponse::FileDescriptorResponse(found)) = found else { panic!("{symbol}: {found:?}") };
        assert!(!found.file_descriptor_proto.is_empty());
    }
    let private = MessageRequest::FileContainingSymbol("quorate.peer.v1.RaftMessage".to_owned());
    let private = reflect(server.channel.clone(), private).await;
    assert_eq!(private.expect_err("the peer protocol is not exposed").code(), Code::NotFound);
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_ends_watches_with_shutting_down_error_and_server_task_exits() {
    let server = serve(&["acme/there"]).await;
    let mut client = CommandsClient::new(server.channel.clone());
    let request = v1::WatchRequest {
        group: "acme/there".to_owned(),
        topics: vec!["wanted".to_owned()],
        ..Default::default()
    };
    let mut messages = client.watch(request).await.expect("a stream").into_inner();
    messages.message().await.expect("no error").expect("started");
    for command in ["unwanted", "wanted"] {
        server.submit("acme/there", command).await.expect("an answer");
    }
    let message = messages.message().await.expect("no error").and_then(|response| response.message);
    let Some(v1::watch_response::Message::Event(event)) = message else { panic!("{message:?}") };
    assert_eq!((event.topic.as_str(), &event.payload[..]), ("wanted", &b"wanted"[..]));

    server.stop.cancel();
    let status = messages.message().await.expect_err("the stream ends with an error");
    assert_eq!(status.get_details_error_info().expect("an ErrorInfo").reason, reason::SHUTTING_DOWN);
    drop((messages, client, server.channel));
    server.task.await.expect("no panic");
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_transfer_validates_its_target() {
    let server = serve(&["acme/there"]).await;
    let mut client = GroupsClient::new(server.channel.clone());
    let request = |to_node| v1::TransferGroupRequest { name: "acme/there".to_owned(), to_node };
    let transfer = client.transfer(request(1)).await.expect("node 1 is already the leader").into_inner();
    assert_eq!((transfer.from_node, transfer.leader_node), (1, 1));
    let status = client.transfer(request(9)).await.expect_err("node 9 has no replica");
    assert_eq!(status.code(), Code::NotFound);
    assert!(status.message().contains("node 9 holds no voter"), "{status:?}");
    let status = client.transfer(request(0)).await.expect_err("there is no other voter");
    let info = status.get_details_error_info().expect("an ErrorInfo");
    assert_eq!(info.reason, reason::TRANSFER_FAILED);
    assert!(info.metadata["cure"].contains("`quorate group describe acme/there`"), "{info:?}");
}

#[tokio::test]
async fn bind_error_distinguishes_port_in_use_from_non_local_address() {
    let taken = bind("127.0.0.1:0").await.expect("a free port");
    let address = taken.local_addr().expect("bound").to_string();
    let error = bind(&address).await.expect_err("taken");
    assert_eq!(error.kind(), errors::ADDRESS_IN_USE);
    assert!(error.to_string().contains(&address));
    let error = bind("192.0.2.1:7300").await.expect_err("the address is reserved for documentation");
    assert_eq!(error.kind(), errors::ADDRESS_UNAVAILABLE);
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_calls_get_own_replies_and_read_own_writes() {
    let server = &serve(&["acme/even", "acme/odd"]).await;
    let call = |number: usize| async move {
        let mut client = CommandsClient::new(server.channel.clone());
        let (group, text) = (["acme/even", "acme/odd"][number % 2], Bytes::from(format!("add {number}")));
        let command =
            v1::SubmitRequest { group: group.to_owned(), command: text.clone(), ..Default::default() };
        let submitted = client.submit(command).await.expect("a reply").into_inner();
        let query = v1::QueryRequest { group: group.to_owned(), request: text.clone(), ..Default::default() };
        let queried = client.query(query).await.expect("a reply").into_inner();
        assert!(queried.applied >= submitted.position.expect("a position").index);
        for outcome in [submitted.outcome, queried.outcome] {
            assert_eq!(
                outcome.and_then(|outcome| outcome.result),
                Some(v1::outcome::Result::Reply(text.clone()))
            );
        }
    };
    futures::future::join_all((0..500).map(call)).await;
}
