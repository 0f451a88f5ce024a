//! Tests of routing by the node, for clients that do not cache the range map.

use super::*;
use futures::{StreamExt, TryStreamExt, stream};
use quorate_end_to_end::requests::reply;
use quorate_proto::v1::{self, batched_answer, commands_client::CommandsClient, submit_stream_response};
use std::collections::BTreeMap;

/// Each range of `counter` has its own total, which shows where a request went.
pub(super) async fn plugin_without_resharding_runs_in_fixed_ranges(cluster: &Cluster) {
    json(cluster, "group create test/sums --plugin test/counter@1 --ordered --split-at g,p --replicas 1");
    for node in 1..=3 {
        for (key, amount) in [("key=", 1), ("key=g", 10), ("key_hex=ff00", 100)] {
            let response =
                post(cluster, node, &format!("test/sums/commands?{key}"), "", &format!("add {amount}")).await;
            assert_eq!(response.body, (node * amount).to_string(), "{response:?}");
        }
    }
    for (route, total) in
        [("key=f", "3"), ("key=g&before=true", "3"), ("key=%C3%A4", "300"), ("key=&before=true", "300")]
    {
        assert_eq!(
            post(cluster, 1, &format!("test/sums/queries?{route}"), "", "get").await.body,
            total,
            "{route}"
        );
    }
    let middle = range_of(cluster, "sums", "h");
    let response = post(cluster, 2, "test/sums/queries?key=h", "", "get").await;
    assert_eq!(response.header("quorate-range"), Some(&*middle["id"].to_string()));
    for target in ["test/sums --key o", "test/sums --key-hex 70 --before", text(&middle["name"])] {
        assert_eq!(run(cluster, &format!("query {target} get")).stdout.trim(), "30", "{target}");
    }
    assert_fails(&run(cluster, "group split test/sums --at c"), reason::RESHARDING_REFUSED);
}

pub(super) async fn bad_routes_are_refused(cluster: &Cluster) {
    let too_long = format!("key={}", "k".repeat(4_097));
    let middle = range_of(cluster, "sums", "h");
    for (resource, body) in [("commands", "add 1"), ("queries", "get")] {
        let path = format!("test/sums/{resource}");
        assert_refused(&post(cluster, 1, &path, "", body).await, 400, reason::KEY_REQUIRED);
        for bad in [
            "key=a&key=b",
            "key=a&key_hex=61",
            "key_hex=6",
            "key_hex=%C3%A4",
            "key=%ff",
            "before=true",
            "keys=a",
            &too_long,
        ] {
            assert_refused(
                &post(cluster, 1, &format!("{path}?{bad}"), "", body).await,
                400,
                reason::INVALID_ARGUMENT,
            );
        }
        let response =
            post(cluster, 1, &format!("{}/{resource}?key=z", text(&middle["name"])), "", body).await;
        assert_refused(&response, 409, reason::WRONG_RANGE);
        assert!(
            response.body.contains(r#""67""#) && response.body.contains(r#""70""#),
            "no bounds: {response:?}"
        );
    }
    assert_refused(&post(cluster, 1, "test/sums/sessions", "", "").await, 400, reason::KEY_REQUIRED);
    assert_fails(&cluster.quorate(&["submit", "test/sums", "add 1"]), reason::KEY_REQUIRED);
    assert_fails(&cluster.quorate(&["submit", text(&middle["name"]), "add 1"]), reason::KEY_REQUIRED);
    assert_eq!(run(cluster, "query test/sums get --key h").stdout.trim(), "30", "nothing was applied");
}

pub(super) async fn streams_are_routed_by_the_node(cluster: &Cluster) {
    const GROUP: &str = "test/streams";
    json(cluster, "group create test/streams --plugin test/counter@1 --ordered --split-at m --nodes 1");
    for key in ["a", "z"] {
        json(cluster, &format!("query {GROUP} get --key {key}"));
    }
    let mut client = CommandsClient::new(cluster.channel(1).await);
    let routes = || {
        let keys = [Some("a"), Some("z"), None, Some("b")];
        (0..).zip(keys.map(|key| key.map(|key| v1::Route { key: key.into(), before: false })))
    };
    let requests = routes().map(|(sequence, route)| v1::SubmitStreamRequest {
        group: GROUP.to_owned(),
        sequence,
        route,
        command: "add 1".into(),
        ..Default::default()
    });
    let responses = client.submit_stream(stream::iter(requests)).await.expect("a stream").into_inner();
    let results = responses.map(|response| match response.expect("a response").result.expect("a result") {
        submit_stream_response::Result::Applied(applied) => reply(applied.outcome.as_ref()),
        submit_stream_response::Result::Failure(failure) => failure.reason,
    });
    assert_eq!(results.collect::<Vec<_>>().await, ["1", "1", reason::KEY_REQUIRED, "2"]);

    let mut batch = async |commands, queries| {
        let groups = vec![v1::NumberedGroup { number: 0, name: GROUP.to_owned() }];
        let responses = client.batch(stream::iter([v1::BatchRequest { groups, commands, queries }])).await;
        let answers =
            responses.expect("a stream").into_inner().map_ok(|response| response.answers).try_concat().await;
        let results = answers.expect("answers").into_iter().map(|answer| {
            let result = match answer.result.expect("a result") {
                batched_answer::Result::Applied(applied) => reply(applied.outcome.as_ref()),
                batched_answer::Result::Queried(queried) => reply(queried.outcome.as_ref()),
                batched_answer::Result::Failure(failure) => failure.reason,
            };
            (answer.sequence, result)
        });
        results.collect::<BTreeMap<_, _>>().into_values().collect::<Vec<_>>()
    };
    let command = |(sequence, route)| v1::BatchedCommand {
        sequence,
        route,
        command: "add 1".into(),
        ..Default::default()
    };
    assert_eq!(
        batch(routes().map(command).collect(), Vec::new()).await,
        ["3", "2", reason::KEY_REQUIRED, "4"]
    );
    let query =
        |(sequence, route)| v1::BatchedQuery { sequence, route, request: "get".into(), ..Default::default() };
    assert_eq!(batch(Vec::new(), routes().map(query).collect()).await, ["4", "2", reason::KEY_REQUIRED, "4"]);
}
