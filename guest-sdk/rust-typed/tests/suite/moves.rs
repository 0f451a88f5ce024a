//! Tests of migrations that rename a table, remove one, or change the type of its key.

use quorate_typed::{Context, Migration, Table, UniqueIndex, View, plugin, testing::Harness};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::{cell::Cell, time::Duration};

const ROWS: u32 = 200;

#[derive(Serialize, Deserialize, JsonSchema)]
struct Seat {
    code: String,
}

struct Old;

#[plugin]
impl Old {
    const SEATS: Table<u32, Seat> = Table::new("seats");
    const HOLDS: Table<u32, Seat> = Table::new("holds");
    const DRAFTS: Table<u32, Seat> = Table::new("drafts");
    const SEATS_BY_CODE: UniqueIndex<u32, Seat, String> = Self::SEATS.unique_index("byCode", &["code"]);
    const DRAFTS_BY_CODE: UniqueIndex<u32, Seat, String> = Self::DRAFTS.unique_index("byCode", &["code"]);

    #[command(routing_key = show)]
    fn fill(ctx: &mut Context<Self>, show: String) {
        for table in [Self::SEATS, Self::HOLDS, Self::DRAFTS] {
            (0..ROWS).for_each(|key| table.put(ctx, key, &Seat { code: format!("c{key}") }));
        }
    }
}

thread_local!(static MIGRATE: Cell<fn(&mut Migration)> = Cell::new(|_| {}));

struct New;

#[plugin]
impl New {
    const SEATS: Table<String, Seat> = Table::new("seats");
    const BOOKINGS: Table<u32, Seat> = Table::new("bookings");
    const SEATS_BY_CODE: UniqueIndex<String, Seat, String> = Self::SEATS.unique_index("byCode", &["code"]);
    const BOOKINGS_BY_CODE: UniqueIndex<u32, Seat, String> = Self::BOOKINGS.unique_index("byCode", &["code"]);

    #[query(routing_key = show)]
    fn find(ctx: &View, show: String) -> Option<(String, u32)> {
        let moved = Self::SEATS_BY_CODE.get(ctx, "c7").ok()??;
        Some((moved.0, Self::BOOKINGS_BY_CODE.get(ctx, "c7").ok()??.0))
    }

    #[migrate(version = 1)]
    fn migrate(state: &mut Migration, _: u32) -> Result<(), String> {
        MIGRATE.get()(state);
        Ok(())
    }
}

fn upgrade(migrate: fn(&mut Migration)) -> Result<Harness<New>, String> {
    MIGRATE.set(migrate);
    let mut group = Harness::<Old>::new();
    for show in ["a", "b"] {
        group.run(Old::call().fill(show)).unwrap();
    }
    group.upgrade()
}

#[test]
fn migration_changes_a_key_renames_a_table_and_removes_another() {
    let mut group = upgrade(|state| {
        state.move_rows("seats", &New::SEATS, |key: u32, seat| (format!("s{key}"), seat));
        state.move_rows("holds", &New::BOOKINGS, |key, seat| (key, seat));
        state.clear(&Table::<u32, ()>::new("drafts"));
    })
    .unwrap();
    assert_eq!(group.advance(Duration::from_secs(1)), []);
    for show in ["a", "b"] {
        assert_eq!(group.run(New::call().find(show)), Ok(Some(("s7".into(), 7))));
    }
    // Two routing keys, with a row and an index entry in each of two tables.
    let pairs = group.raw().pairs();
    assert_eq!(pairs.iter().filter(|pair| pair.key.starts_with(b"\xfe\x01")).count(), 8 * ROWS as usize);
}

#[test]
fn move_fails_rather_than_overwrite_a_row() {
    let merged = upgrade(|state| state.move_rows("seats", &New::SEATS, |_: u32, seat| ("same".into(), seat)));
    let error = merged.err().unwrap();
    assert!(error.contains("row 1 of table seats") && error.contains(r#"has the key "same""#), "{error}");
}

#[test]
fn converting_a_table_whose_key_has_changed_names_the_remedy() {
    let error = upgrade(|state| state.convert(&New::SEATS, |_, seat: Seat| seat)).err().unwrap();
    assert!(error.contains("`move_rows`"), "{error}");
}

#[test]
fn removed_field_is_ignored_even_by_a_type_that_denies_unknown_fields() {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Bare {}

    let upgraded = upgrade(|state| {
        state.move_rows("seats", &New::SEATS, |key: u32, Bare {}| {
            (key.to_string(), Seat { code: format!("c{key}") })
        });
    });
    assert_eq!(upgraded.err(), None);
}
