//! Tests of the stored entries and index states against the vectors that all SDKs share.

use super::{finish_build, state};
use quorate_typed::{Context, Index, Int64, Table, UniqueIndex, plugin, testing::Harness};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

fn vectors(section: &str) -> Vec<Value> {
    let vectors: Value =
        serde_json::from_str(include_str!("../../../../../tests/typed/indexes.json")).unwrap();
    vectors[section].as_array().unwrap().clone()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
struct Row<A> {
    a: A,
    status: String,
    total: Int64,
    paid: bool,
    code: Option<String>,
    constructor: String,
}

type Order = Row<String>;

struct Empty;

#[plugin]
impl Empty {
    #[command(routing_key = route)]
    fn nothing(_: &mut Context<Self>, route: String) {}
}

#[test]
fn entries_match_the_vectors() {
    struct Tables;
    #[plugin]
    impl Tables {
        const TEXTS: Table<u8, Order> = Table::new("texts");
        const INTEGERS: Table<u8, Row<i64>> = Table::new("integers");
        const FLAGS: Table<u8, Row<bool>> = Table::new("flags");
        const TEXT: UniqueIndex<u8, Order, String> = Self::TEXTS.unique_index("a", &["a"]);
        const INTEGER: UniqueIndex<u8, Row<i64>, i64> = Self::INTEGERS.unique_index("a", &["a"]);
        const FLAG: UniqueIndex<u8, Row<bool>, bool> = Self::FLAGS.unique_index("a", &["a"]);
        const INHERITED: UniqueIndex<u8, Order, String> = Self::TEXTS.unique_index("b", &["constructor"]);
        const THREE: UniqueIndex<u8, Order, (String, Int64, bool)> =
            Self::TEXTS.unique_index("c", &["status", "total", "paid"]);
    }
    let description = Harness::<Tables>::new().raw().query(r#"{"method":"$describe"}"#).reply();
    let description: Value = serde_json::from_slice(&description).unwrap();
    for vector in vectors("entries") {
        let (table, name) =
            [("texts", "a"), ("integers", "a"), ("flags", "a"), ("texts", "b"), ("texts", "c")]
                .into_iter()
                .find(|(table, name)| {
                    description["tables"][table]["indexes"][name]["fields"] == vector["fields"]
                })
                .unwrap();
        let (mut group, key) = (Harness::<Empty>::new(), b"\x01\x80\0\0\0\0\0\0\x07");
        let row_key = [b"\xfe\x01\0\x01\x01", table.as_bytes(), b"\0\x01", key].concat();
        group.raw().put(row_key, vector["row"].as_str().unwrap());
        let prefix = [b"\xfe\x01\0\x01\0", table.as_bytes(), b"\0\x01", name.as_bytes(), b"\0\x01"].concat();
        let pairs = group.upgrade::<Tables>().unwrap().raw().pairs();
        let entry = pairs.iter().find(|pair| pair.key.starts_with(&prefix));
        let values = entry.map(|pair| hex(&pair.key[prefix.len()..]));
        assert_eq!(values.as_deref(), vector["values"].as_str(), "{vector}");
        assert!(entry.is_none_or(|pair| pair.value == key));
    }
}

#[test]
fn states_match_the_vectors() {
    struct Before;
    #[plugin]
    impl Before {
        const ORDERS: Table<i64, Order> = Table::new("orders");
        const BY_CODE: UniqueIndex<i64, Order, String> = Self::ORDERS.unique_index("byCode", &["code"]);

        #[command(routing_key = route)]
        fn put(ctx: &mut Context<Self>, route: String, id: i64) {
            // The first step ends with the eighth row, at which it has decoded 64 KiB.
            Self::ORDERS.put(ctx, id, &Order { a: "a".repeat(8192), ..Order::default() });
        }
    }
    struct After;
    #[plugin]
    impl After {
        const ORDERS: Table<i64, Order> = Before::ORDERS;
        const BY_STATUS: Index<i64, Order, (String, Int64)> =
            Self::ORDERS.index("byStatus", &["status", "total"]);
        const BY_CODE: UniqueIndex<i64, Order, String> = Before::BY_CODE;
        const BY_PAID: Index<i64, Order, bool> = Self::ORDERS.index("byPaid", &["paid"]);
    }
    let mut group = Harness::new();
    (0..9).for_each(|id| group.run(Before::call().put("a", id)).unwrap());
    let mut group = group.upgrade::<After>().unwrap();
    let building = state(&mut group);
    finish_build(&mut group);

    let mut dropping = Harness::<Empty>::new();
    dropping.raw().adopt(&Harness::<Before>::new().raw().release("", 1).unwrap()).unwrap();

    let found = [state(&mut group), building, state(&mut dropping)].map(|state| hex(&state.unwrap()));
    let expected = vectors("states");
    assert_eq!(expected.iter().map(|vector| vector["state"].as_str().unwrap()).collect::<Vec<_>>(), found);
}
