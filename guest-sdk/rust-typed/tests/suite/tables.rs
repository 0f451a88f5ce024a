//! Tests of table scans, and of stored rows and scheduled calls across upgrades.

use quorate_typed::{Context, Int64, Migration, Table, View, plugin, testing::Harness};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

type Key = (u32, String, i8);

struct Old;

#[plugin]
impl Old {
    const SEATS: Table<Key, Value> = Table::new("seats");

    #[command(routing_key = show)]
    fn put(ctx: &mut Context<Self>, show: String, key: Key, row: Value) {
        Self::SEATS.put(ctx, key, &row);
    }

    #[query(routing_key = show)]
    fn numbers(ctx: &View, show: String) -> [Vec<i8>; 2] {
        let scans = [Self::SEATS.scan(ctx).prefix(1), Self::SEATS.scan(ctx).prefix((1, "a")).reverse(true)];
        scans.map(|scan| scan.rows().map(|(key, _)| key.2).collect())
    }
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Seat {
    price: u32,
}

struct Unmigrated;

#[plugin]
impl Unmigrated {
    const SEATS: Table<Key, Seat> = Table::new("seats");

    #[query(routing_key = show)]
    fn price(ctx: &View, show: String) -> Option<u32> {
        Self::SEATS.get(ctx, (1, "a", 0)).map(|seat| seat.price)
    }
}

struct New;

#[plugin]
impl New {
    const PRICES: Table<String, u32> = Table::new("prices");

    #[query(routing_key = show)]
    fn prices(ctx: &View, show: String) -> Vec<(String, u32)> {
        Self::PRICES.scan(ctx).rows().collect()
    }

    #[migrate(version = 1)]
    fn migrate(state: &mut Migration, _: u32) -> Result<(), String> {
        state.for_each(&Unmigrated::SEATS, |state, show, key, seat| {
            state.put(&Self::PRICES, show, key.1, &seat.price);
        });
        state.clear(&Old::SEATS);
        state.convert(&Self::PRICES, |_, price: u32| price * 100);
        state.store().delete("untyped");
        Ok(())
    }
}

#[test]
fn scheduled_call_still_runs_after_upgrade_removes_one_of_its_arguments() {
    struct Before;
    #[plugin]
    impl Before {
        #[command]
        fn plan(ctx: &mut Context<Self>, id: Int64) {
            ctx.schedule(&id.to_string(), ctx.time(), Self::call().mark(id, 1));
        }
        #[scheduled]
        fn mark(_: &mut Context<Self>, id: Int64, removed: u8) {
            panic!("{id} {removed}");
        }
    }
    struct After;
    #[plugin]
    impl After {
        const MARKS: Table<Int64, ()> = Table::new("marks");
        #[scheduled]
        fn mark(ctx: &mut Context<Self>, id: Int64) {
            Self::MARKS.put(ctx, id, &());
        }
        #[query]
        fn marks(ctx: &View) -> Vec<Int64> {
            Self::MARKS.scan(ctx).rows().map(|(id, ())| id).collect()
        }
    }
    let (mut group, ids) = (Harness::new(), [i64::MIN, 0, i64::MAX].map(Int64));
    ids.into_iter().for_each(|id| group.run(Before::call().plan(id)).unwrap());
    let mut group = group.upgrade().unwrap();
    assert_eq!(group.advance(std::time::Duration::from_secs(1)), []);
    assert_eq!(group.run(After::call().marks()), Ok(ids.to_vec()));
}

fn two_shows(rows: [Value; 2]) -> Harness<Old> {
    let mut group = Harness::new();
    for (show, row) in ["x", "x\0"].into_iter().zip(rows) {
        let Ok(()) = group.run(Old::call().put(show, (1, "a".into(), 0), row));
    }
    group
}

#[test]
fn prefix_scan_matches_only_whole_components_of_tuple_key() {
    let mut group = Harness::new();
    for (floor, row, number) in [(0, "a", 9), (1, "a", 2), (1, "a", -1), (1, "ab", 0), (2, "a", 9)] {
        group.run(Old::call().put("x", (floor, row.into(), number), Value::Null)).unwrap();
    }
    assert_eq!(group.run(Old::call().numbers("x")), Ok([vec![-1, 2, 0], vec![2, -1]]));
}

#[test]
fn a_scan_continues_after_a_key_of_the_maximum_length() {
    let mut group = Harness::new();
    for number in [-1, 0, 1] {
        group.run(Old::call().put("x", (1, "a".repeat(4062), number), Value::Null)).unwrap();
    }
    assert_eq!(group.raw().pairs()[0].key.len(), 4096);
    assert_eq!(group.run(Old::call().numbers("x")), Ok([vec![-1, 0, 1], vec![]]));
}

#[test]
fn a_stored_row_may_have_unknown_fields_but_not_lack_any() {
    let mut group = two_shows([json!({"price": 5, "note": ""}), json!({})]).upgrade().unwrap();
    assert_eq!(group.run(Unmigrated::call().price("x")), Ok(Some(5)));
    let message = group.outcome(Unmigrated::call().price("x\0")).panic_message();
    for part in ["table seats", r#"(1, "a", 0)"#, "price: missing", "#[migrate]"] {
        assert!(message.contains(part), "{message}");
    }
}

#[test]
fn migration_moves_rows_to_new_table_under_their_original_routing_keys() {
    let mut old = two_shows([json!({"price": 5}), json!({"price": 7})]);
    old.raw().put("untyped", "");
    let mut group = old.upgrade().unwrap();
    assert_eq!(group.run(New::call().prices("x")), Ok(vec![("a".into(), 500)]));
    assert_eq!(group.run(New::call().prices("x\0")), Ok(vec![("a".into(), 700)]));
    assert_eq!(group.raw().pairs().len(), 2);
    assert!(group.upgrade::<Old>().is_err_and(|error| error.contains("the state has version 1")));
}
