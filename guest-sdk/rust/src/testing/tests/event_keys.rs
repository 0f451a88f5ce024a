//! Tests of the routing keys that a harness assigns to events.

use crate::testing::StoreHarness;
use crate::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreView};

/// A machine that emits an event, and then sets each word of the command in turn as the event's routing key.
#[derive(Default)]
struct EventKeyMachine;

impl StoreMachine for EventKeyMachine {
    fn apply(&self, context: &Context, _: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        context.emit("keyed", "");
        for key in command.split(|byte| *byte == b' ').filter(|key| !key.is_empty()) {
            context.set_event_key(key);
        }
        Ok(Reply::empty())
    }

    fn query(&self, _: &Host, _: &StoreView, _: &[u8]) -> Result<Reply, Rejection> {
        Ok(Reply::empty())
    }
}

#[test]
fn event_gets_commands_routing_key_or_else_key_last_set_by_plugin() {
    let mut harness = StoreHarness::<EventKeyMachine>::new();
    drop(harness.apply_entry(["ada bob", ""]));
    assert!(harness.apply("k".repeat(4097)).panic_message().contains("4096 bytes"));
    harness.set_routing_key(Some(b"zoe"));
    harness.apply("ada").reply();
    let keys: Vec<_> = harness.events().iter().map(|event| harness.event_key(event)).collect();
    assert_eq!(keys, [Some(&b"bob"[..]), None, Some(b"zoe")]);
}
