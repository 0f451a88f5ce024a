//! Tests of failing calls in plugins that, unlike the probe, have no indexes and admit no users.

use quorate_typed::{Context, plugin, testing::Harness};
use std::time::Duration;

struct Plain;

#[plugin]
impl Plain {
    #[command]
    fn start(ctx: &mut Context<Self>) {
        ctx.schedule("a", ctx.time(), Self::call().fail());
    }

    #[scheduled]
    fn fail(_: &mut Context<Self>) {
        panic!("always");
    }
}

struct Checked;

#[plugin(operators)]
impl Checked {
    #[command]
    fn other(_: &mut Context<Self>) {}
}

#[test]
fn only_a_plugin_that_can_check_roles_retries_or_cancels_a_call() {
    let request = |method: &str| format!(r#"{{"method":"{method}","args":{{"key":"","id":"a"}}}}"#);
    let (mut group, second) = (Harness::new(), Duration::from_secs(1));
    let _ = group.outcome(Plain::call().start());
    assert_eq!(group.advance(70 * second).len(), 7);
    for method in ["$retry", "$cancel"] {
        assert!(format!("{:?}", group.raw().apply(request(method))).contains("FORBIDDEN"));
    }
    assert_eq!(group.advance(second).len(), 0);

    let mut group = group.upgrade::<Checked>().unwrap();
    assert_eq!(group.advance(second).len(), 1, "the upgrade retries the call");
    let _ = group.raw().apply(request("$cancel"));
    assert_eq!(group.advance(7200 * second).len(), 0);
}
