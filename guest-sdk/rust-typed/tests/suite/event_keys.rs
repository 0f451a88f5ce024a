//! Tests of the routing keys that events carry.

use quorate_typed::{
    Context, Machine, events, plugin,
    raw::{self, StoreTimers as _, testing::StoreHarness},
    testing::Harness,
};
use std::time::Duration;

#[events]
enum Event {
    Rang { room: Option<String> },
}

struct Bells;

#[plugin(events = Event)]
impl Bells {
    #[command(routing_key = room)]
    fn ring(ctx: &mut Context<Self>, room: String) {
        ctx.emit(Event::Rang { room: Some(room) });
        ctx.schedule("echo", ctx.time(), Self::call().echo());
    }

    #[command]
    fn ring_all(ctx: &mut Context<Self>) {
        ctx.emit(Event::Rang { room: None });
    }

    #[scheduled]
    fn echo(ctx: &mut Context<Self>) {
        ctx.emit(Event::Rang { room: ctx.routing_key().map(str::to_owned) });
    }
}

#[test]
fn events_have_the_routing_key_of_their_call() {
    for raw in [StoreHarness::<Machine<Bells>>::new(), StoreHarness::new().hashed()] {
        let mut group = Harness::from(raw);
        assert_eq!(group.run(Bells::call().ring("zoë")), Ok(()));
        assert_eq!(group.advance(Duration::from_secs(1)), []);
        assert_eq!(group.run(Bells::call().ring_all()), Ok(()));
        let raw = group.raw();
        let keys: Vec<_> = raw.events().iter().map(|event| raw.event_key(event)).collect();
        assert_eq!(keys, [Some("zoë".as_bytes()), Some("zoë".as_bytes()), None]);
    }
}

/// Fires the upgrade timer in a command, and then emits an event, whose key shows what the timer has set.
#[derive(Default)]
struct EmitAfterUpgradeTimer;

impl raw::StoreMachine for EmitAfterUpgradeTimer {
    fn apply(
        &self,
        context: &raw::Context,
        store: &mut raw::Store,
        _: &[u8],
    ) -> Result<raw::Reply, raw::Rejection> {
        Machine::<Bells>::default().fired(context, store, (1 << 31) - 1)?;
        context.emit("upgraded", "");
        Ok(raw::Reply::empty())
    }

    fn query(&self, _: &raw::Host, _: &raw::StoreView, _: &[u8]) -> Result<raw::Reply, raw::Rejection> {
        Ok(raw::Reply::empty())
    }
}

#[test]
fn upgrade_timer_uses_the_interface_that_older_nodes_refuse() {
    let mut group = StoreHarness::<EmitAfterUpgradeTimer>::new();
    let outcome = group.apply("");
    let keys: Vec<_> = group.events().iter().map(|event| group.event_key(event)).collect();
    assert_eq!(keys, [Some("".as_bytes())], "{outcome:?}");
}
