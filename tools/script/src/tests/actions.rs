//! Tests that the steps of simulations do only what a cluster could.

use super::{SendingPlugin, script, subject};
use crate::run_and_log;
use quorate_types::MachineKind::Store;

/// Runs steps in one sharded group, and returns the outcomes that `answered` has logged.
fn answers(steps: &str) -> Vec<String> {
    let (script, mut lines) = (script("groups.east.sharding = 'ordered'", steps), Vec::new());
    run_and_log(&subject(SendingPlugin(Store)), &script, &mut |log| lines.extend(log.lines)).unwrap();
    lines.into_iter().map(|line| line.message).collect()
}

#[test]
fn messages_between_two_keys_run_once_and_in_order_but_are_answered_in_any() {
    let steps = "{ key = 'a', entry = ['send east k a add', 'send east k a add'] },
        { complete = {}, skip = 1 }, { receive = {} }, { split = 'k' }, { restart = true },
        { complete = {}, skip = 1 }, { merge = 'k' }, { complete = {} }, { complete = {} }";
    assert_eq!(answers(steps), ["reply(2)", "reply(1)"]);
}

#[test]
fn full_outbox_refuses_only_a_message_that_would_send() {
    let steps = "{ key = 'a', entry = ['send east k a add', 'send east k a loop'] },
        { refuse = {} }, { refuse = {} }, { settle-ms = 0 }";
    assert_eq!(answers(steps), ["reply(1)", "refused()"]);
}

#[test]
fn abandoned_message_has_run_only_if_it_was_received() {
    let steps = "{ key = 'a', entry = ['send east k a add', 'send east k a add', 'send east k a add'] },
        { abandon = {} }, { receive = {} }, { abandon = {} }, { settle-ms = 0 }";
    assert_eq!(answers(steps), ["unknown()", "unknown()", "reply(2)"]);
}

#[test]
fn repeated_request_gets_its_first_response() {
    let steps = "{ key = 'a', apply = 'send endpoint:e k a {}' },
        { receive.to = 'endpoint:e', response.status = 201 }, { receive.to = 'endpoint:e', response.status = 402 },
        { complete = {} }";
    assert!(answers(steps)[0].contains("201"));
}

#[test]
fn calls_with_the_same_own_idempotency_key_are_executed_once() {
    let steps = [("x", 201), ("x", 402), ("y", 403), ("", 404)].map(|(key, status)| {
        format!(
            r#"{{ key = 'a', apply = 'send endpoint:e k a {{"headers":{{"Idempotency-Key":"{key}"}}}}' }},
            {{ complete.to = 'endpoint:e', response.status = {status} }}"#
        )
    });
    let answers = answers(&steps.join(","));
    for (index, expected) in ["201", "201", "403", "REQUEST_REFUSED"].into_iter().enumerate() {
        assert!(answers[index].contains(expected), "{answers:?}");
    }
}

#[test]
fn new_range_has_its_own_id_so_that_random_numbers_do_not_repeat() {
    let answers = answers("{ split = 'k' }, { key = 'a', apply = 'send east k a who' }, { complete = {} }");
    assert!(answers[0].starts_with("reply(acme/east 1007 "), "{answers:?}");
}
