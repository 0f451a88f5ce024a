//! Tests of typed plugins in sharded groups.

use quorate_typed::{
    Context, Machine, Migration, Table, plugin,
    raw::{Bounds, testing::StoreHarness},
};

/// A plugin whose methods declare no routing keys.
struct Plain;

#[plugin]
impl Plain {
    const MARKS: Table<u8, bool> = Table::new("marks");

    #[command]
    fn mark(ctx: &mut Context<Self>) {
        Self::MARKS.put(ctx, 0, &true);
    }

    #[migrate(version = 1)]
    fn migrate(migration: &mut Migration, _: u32) -> Result<(), String> {
        Err(format!("{:?}", ["", "m"].map(|route| migration.owns(route))))
    }
}

fn upper_range() -> StoreHarness<Machine<Plain>> {
    StoreHarness::new().in_range(Bounds { start: "m".into(), end: None })
}

#[test]
fn plugin_that_declares_no_routing_keys_accepts_calls_with_any_routing_key() {
    let mut range = upper_range();
    range.set_routing_key(Some(b"zoe"));
    assert_eq!(range.apply(r#"{"method": "mark"}"#).reply_text(), "null");
}

#[test]
fn a_migration_knows_which_keys_its_range_owns() {
    assert_eq!(upper_range().upgraded::<Machine<Plain>>(0).err().as_deref(), Some("[false, true]"));
}
