//! Tests of timed operations.

use super::*;

fn timed(naming: &mut Harness, accepted_ms: u64, is_registration: bool) -> Value {
    let service = json!({ "name": "a" });
    let operation = if is_registration {
        json!({ "register": { "service": service, "instance": { "ip": "::1", "port": 1 }, "gateway": "g" } })
    } else {
        json!({ "deregister": { "service": service, "ip": "::1", "port": 1 } })
    };
    apply(naming, &json!({ "timed": { "accepted_ms": accepted_ms, "operation": operation } }))
}

#[test]
fn later_wish_wins_in_either_order() {
    for (is_registration_later, expected) in [(true, "1"), (false, "")] {
        let wishes = [(10, !is_registration_later), (20, is_registration_later)];
        for [first, second] in [wishes, [wishes[1], wishes[0]]] {
            let mut naming = naming();
            naming.advance_ms(1000);
            timed(&mut naming, first.0, first.1);
            assert_eq!(timed(&mut naming, second.0, second.1) == "superseded", second.0 < first.0);
            assert_eq!(ports(&mut naming, "a"), expected);
        }
    }
}

#[test]
fn deregistration_is_forgotten_and_a_clock_that_is_ahead_blocks_nothing() {
    let mut naming = naming();
    timed(&mut naming, u64::MAX, false);
    advance_time(&mut naming, 65_000, &["g"], "");
    assert!(timed(&mut naming, 0, true)["registered"].is_object());
    timed(&mut naming, u64::MAX, true);
    assert_eq!(timed(&mut naming, u64::MAX - 1, false), "done");
}

#[test]
fn overdue_operation_changes_nothing() {
    let mut naming = naming();
    naming.advance_ms(1000);
    let (before, alive) = (naming.pairs(), json!({ "alive": { "gateway": "g" } }));
    assert_eq!(
        apply(&mut naming, &json!({ "timed": { "accepted_ms": 0, "deadline_ms": 1, "operation": alive } })),
        "overdue"
    );
    assert_eq!(naming.pairs(), before);
}
