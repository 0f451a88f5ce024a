//! Tests of the caller that a harness passes to a plugin.

use crate::testing::StoreHarness;
use crate::{Caller, Context, Host, Rejection, Reply, Store, StoreMachine, StoreTimers, StoreView};

#[derive(Default)]
struct WhoAmI;

fn name(host: &Host) -> String {
    host.caller().map_or_else(|| "nobody".to_owned(), |caller| caller.name)
}

impl StoreMachine for WhoAmI {
    fn apply(&self, context: &Context, _: &mut Store, _: &[u8]) -> Result<Reply, Rejection> {
        context.set_timer(1, 0);
        Ok(name(context).into())
    }

    fn query(&self, host: &Host, _: &StoreView, _: &[u8]) -> Result<Reply, Rejection> {
        Ok(name(host).into())
    }
}

impl StoreTimers for WhoAmI {
    fn fired(&self, context: &Context, _: &mut Store, _: u64) -> Result<(), Rejection> {
        Err(name(context).into())
    }
}

#[test]
fn caller_identity_is_available_to_commands_and_queries_but_not_timers() {
    let mut harness = StoreHarness::<WhoAmI>::new();
    assert_eq!(harness.apply("").reply_text(), "nobody");
    harness.set_caller(Some(Caller { tenant: None, name: "ada".into(), role: "admin".into() }));
    assert_eq!(harness.query("").reply_text(), "ada");
    assert_eq!(harness.apply("").reply_text(), "ada");
    harness.advance_ms(1_000);
    assert_eq!(harness.fire_timers().remove(0).1.rejection_text(), "nobody");
}
