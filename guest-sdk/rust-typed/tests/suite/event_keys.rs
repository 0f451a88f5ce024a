//! Tests of the routing keys that events carry.

use quorate_typed::{Context, Machine, events, plugin, raw::testing::StoreHarness, testing::Harness};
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
