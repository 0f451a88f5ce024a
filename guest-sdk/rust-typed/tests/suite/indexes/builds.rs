//! Tests of the steps of a build, and of indexes in migrations and slices.

use super::{
    finish_build, state,
    versions::{Item, Key, One, Options, Plain, Two},
};
use quorate_typed::{
    IndexError, Migration, Plugin, Table, UniqueIndex, View, plugin, raw::testing::StoreHarness,
    testing::Harness,
};

fn rows(count: i64, code: impl Fn(i64) -> String) -> Vec<(Key, Item)> {
    let item = |number| Item { code: Some(code(number)), tag: Some("t".into()), ..Item::default() };
    (0..count).map(|number| (("k".into(), number), item(number))).collect()
}

fn filled<P: Plugin>(rows: Vec<(Key, Item)>) -> Harness<P> {
    let mut group = Harness::new();
    group.run(Plain::call().put("r", rows)).unwrap();
    group.upgrade().unwrap()
}

fn count(group: &mut Harness<Two>, index: &str) -> Result<usize, IndexError> {
    group
        .run(Two::call().select("r", Some(index.into()), Options::default(), None))
        .map(|page| page.rows.len())
}

#[test]
fn a_step_makes_256_writes_and_a_dropped_index_leaves_nothing() {
    let mut group = filled::<Two>(rows(384, |number| number.to_string()));
    assert_eq!(group.raw().pairs().len(), 384 + 256 + 1);
    assert_eq!(
        count(&mut group, "a"),
        Err(IndexError::Building { table: "items".into(), index: "a".into() })
    );
    assert_eq!(finish_build(&mut group), 2);
    assert_eq!([count(&mut group, "a"), count(&mut group, "b")], [Ok(384), Ok(384)]);

    let mut group = group.upgrade::<Two>().unwrap();
    assert_eq!(finish_build(&mut group), 0);
    let mut group = group.upgrade::<Plain>().unwrap();
    finish_build(&mut group);
    assert_eq!(group.raw().pairs().len(), 384);
}

#[test]
fn a_build_passes_more_violations_of_a_built_index_than_fit_in_a_step() {
    let mut group = filled::<One>(rows(600, |_| "same".into()));
    assert_eq!(finish_build(&mut group), 2);
    assert_eq!(group.raw().logs().len(), 3, "each step warns once");
    let mut group = group.upgrade::<Two>().unwrap();
    let escaped_cursor = b"\xfe\x01r\0\xff\x01\0\xffitems\0\xff\x01b\0\xff\x01\xff\xff\0\x01";
    assert!(state(&mut group).unwrap().starts_with(escaped_cursor));
    finish_build(&mut group);
    assert_eq!(count(&mut group, "a"), Ok(600));
    let violated =
        IndexError::Violated { table: "items".into(), index: "b".into(), key: r#"["k",1]"#.into() };
    assert_eq!(count(&mut group, "b"), Err(violated));
}

#[test]
fn a_build_continues_after_a_key_of_the_maximum_length() {
    let long =
        |(key, item): (Key, Item)| (("k".repeat(4071), key.1), Item { padding: "p".repeat(70_000), ..item });
    let mut group = filled::<Two>(rows(3, |number| number.to_string()).into_iter().map(long).collect());
    assert_eq!(finish_build(&mut group), 2);
    assert_eq!(group.raw().pairs().iter().map(|pair| pair.key.len()).max(), Some(4096));
    assert_eq!(count(&mut group, "b"), Ok(3));
    assert!(matches!(count(&mut group, "a"), Err(IndexError::Violated { .. })));
}

#[test]
fn a_slice_of_release_0_3_is_indexed_and_a_malformed_state_is_refused() {
    let mut source = Harness::new();
    source.run(Plain::call().put("r", rows(3, |number| number.to_string()))).unwrap();
    let mut slice = source.raw().release("", u32::MAX).unwrap();
    assert!(slice.bytes.ends_with(&[0xff; 4]), "a plugin without indexes writes the slices of release 0.3.0");
    let mut group = Harness::<Two>::from(StoreHarness::new());
    slice.bytes.push(7);
    assert_eq!(group.raw().adopt(&slice).unwrap_err(), "the slice ends with an invalid index state");
    slice.bytes.pop();
    group.raw().adopt(&slice).unwrap();
    assert!(count(&mut group, "b").is_err());
    finish_build(&mut group);
    assert_eq!(count(&mut group, "b"), Ok(3));
}

#[test]
fn a_slice_of_built_indexes_restarts_the_build_of_its_target() {
    let mut source = Harness::<Two>::new();
    source.run(Two::call().put("s", rows(1, |number| number.to_string()))).unwrap();
    let slice = source.raw().release("", u32::MAX).unwrap();
    let mut target = filled::<Two>(rows(300, |number| number.to_string()));
    assert!(state(&mut target).unwrap().starts_with(b"\xfe\x01r"));
    target.raw().adopt(&slice).unwrap();
    assert!(state(&mut target).unwrap().starts_with(b"\xfe\x01\0\x01"));
    finish_build(&mut target);
    assert_eq!(count(&mut target, "b"), Ok(300));
}

/// Defines a successor of `One` with this migration.
macro_rules! migrating {
    ($plugin:ident, $migrate:expr) => {
        struct $plugin;

        #[plugin(rejections = IndexError)]
        impl $plugin {
            const ITEMS: Table<Key, Item> = Table::new("items");
            const B: UniqueIndex<Key, Item, Key> = Self::ITEMS.unique_index("b", &["code", "rank"]);

            #[query(routing_key = route)]
            fn codes(ctx: &View, route: String) -> Result<Vec<String>, IndexError> {
                Ok(Self::B.scan(ctx)?.rows().filter_map(|(_, item)| item.code).collect())
            }

            #[migrate(version = 1)]
            fn migrate(state: &mut Migration, _: u32) -> Result<(), String> {
                let migrate: fn(&mut Migration) = $migrate;
                migrate(state);
                Ok(())
            }
        }
    };
}

#[test]
fn a_migration_maintains_built_and_unfinished_indexes() {
    migrating!(Next, |state| {
        state.convert(&One::ITEMS, |key, item: Item| Item { code: Some((999 - key.1).to_string()), ..item });
        state.put(&One::ITEMS, "r", ("new", 0), &Item { code: Some("0".into()), ..Item::default() });
    });
    for count in [3, 600] {
        let mut group = filled::<Next>(rows(count, |number| format!("old {number}")));
        finish_build(&mut group);
        let expected = [0].into_iter().chain(1000 - count..1000).map(|code| code.to_string()).collect();
        assert_eq!(group.run(Next::call().codes("r")), Ok(expected));
    }
}

#[test]
fn clearing_a_table_deletes_its_entries_and_violations() {
    migrating!(Next, |state| state.clear(&One::ITEMS));
    let mut group = filled::<Next>(rows(3, |_| "same".into()));
    assert!(state(&mut group).is_some());
    assert_eq!(group.raw().pairs().len(), 1);
}

#[test]
fn a_migration_that_writes_a_duplicate_fails_unless_it_handles_the_error() {
    fn duplicate() -> Item {
        Item { code: Some("0".into()), ..Item::default() }
    }
    migrating!(Converts, |state| state.convert(&One::ITEMS, |_, _: Item| duplicate()));
    migrating!(Puts, |state| state.put(&One::ITEMS, "r", ("k", 1), &duplicate()));
    migrating!(Handles, |state| assert!(state.try_put(&One::ITEMS, "r", ("k", 1), &duplicate()).is_err()));
    let old = || filled::<One>(rows(2, |number| number.to_string()));
    for error in [old().upgrade::<Converts>().err().unwrap(), old().upgrade::<Puts>().err().unwrap()] {
        assert!(
            error.contains(r#"row ("k", 1) of the routing key "r""#) && error.contains("index b"),
            "{error}"
        );
    }
    assert_eq!(old().upgrade().unwrap().run(Handles::call().codes("r")), Ok(vec!["0".into(), "1".into()]));
}
