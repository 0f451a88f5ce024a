//! Tests that sessions, idempotency keys and timers keep working when their keys move to another range.

use super::*;

pub(super) async fn retries_are_recognized(cluster: &Cluster) {
    create_kv(cluster, "once", "--replicas 1");
    let allocate = async |group: &str, headers: &str| {
        post(cluster, 2, &format!("{group}/commands?key=seq"), headers, "allocate seq 1").await
    };
    let session = post(cluster, 1, "test/once/sessions", "", "").await.body;
    let ticket =
        |sequence| format!("quorate-ticket: {}.{sequence}\r\nquorate-answered-below: 1\r\n", session.trim());
    let key = "idempotency-key: order-17\r\n";
    assert_eq!(allocate("test/once", &ticket(1)).await.body, "1 1");
    assert_eq!(allocate("test/once", key).await.body, "2 2");

    for (step, next) in [
        ("shard test/once", 3),
        ("split test/once --at m", 4),
        ("split test/once --at t", 5),
        ("merge test/once --at t", 6),
    ] {
        json(cluster, &format!("group {step}"));
        for (headers, first) in [(&*ticket(1), "1 1"), (key, "2 2")] {
            let response = allocate("test/once", headers).await;
            assert_eq!(
                (&*response.body, response.header("quorate-repeated")),
                (first, Some("true")),
                "after {step}"
            );
        }
        assert_eq!(allocate("test/once", "").await.body, format!("{next} {next}"), "after {step}");
    }

    // A new ticket needs a session of the key's new range.
    assert_refused(&allocate("test/once", &ticket(2)).await, 409, reason::WRONG_RANGE);
    let range = range_of(cluster, "once", "seq");
    let session = post(cluster, 3, &format!("{}/sessions", text(&range["name"])), "", "").await.body;
    let ticket = format!("quorate-ticket: {}.1\r\n", session.trim());
    assert_refused(&allocate("test/once", &ticket).await, 409, reason::RANGE_REQUIRED);
    assert_eq!(allocate(text(&range["name"]), &ticket).await.body, "7 7");
}

pub(super) async fn timers_move_with_their_keys(cluster: &Cluster) {
    create_kv(cluster, "ttl", "--ordered --replicas 1 --limit event_retention_ms=3600000");
    let group = handle(cluster, "ttl");
    let next_timer = async |key| {
        let range = range_of(cluster, "ttl", key);
        let name = text(&range["name"]).trim_start_matches("test/");
        cluster
            .replica(range["nodes"][0].as_u64().expect("a node"), name)
            .await
            .expect("a replica")
            .timer_next_ms
    };
    group.for_key("p").submit("put-expiring p v 3600000").await.expect("applied");
    let due = next_timer("p").await.expect("a timer");
    json(cluster, "group split test/ttl --at m");
    assert_eq!(next_timer("p").await, Some(due));

    group.for_key("a").submit("put-expiring a v 1000").await.expect("applied");
    json(cluster, "group merge test/ttl --at m");
    let expired = json(cluster, "watch test/ttl --from-oldest --topic expired --count 1 --for 1min");
    assert_eq!(expired["payload"], "a");
    assert_eq!(next_timer("p").await, Some(due));
}
