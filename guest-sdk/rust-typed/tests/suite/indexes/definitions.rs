//! Tests of mistakes in the declaration of indexes.

use quorate_typed::{
    Bytes, Decimal, Index, IndexError, Int64, Table, View, plugin, private::checked_indexes, rejections,
    testing::Harness,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::panic::{UnwindSafe, catch_unwind};

#[derive(Serialize, Deserialize, JsonSchema)]
struct Row {
    text: String,
    wide: Int64,
    float: f64,
    decimal: Option<Decimal>,
    bytes: Bytes,
    list: Vec<String>,
    record: Option<Box<Row>>,
}

const ROWS: Table<u8, Row> = Table::new("rows");

#[track_caller]
fn assert_panics<T>(action: impl FnOnce() -> T + UnwindSafe, expected: &str) {
    let payload = catch_unwind(action).err().expect("the definition is refused");
    let message = payload.downcast_ref::<String>().unwrap();
    assert!(message.contains(expected), "{message}");
}

/// `#[plugin]` calls `checked_indexes` in a constant, where its panics are compile errors.
#[test]
fn mistakes_that_need_no_schema_are_found_by_a_const_function() {
    let single = |name, fields| ROWS.index::<String>(name, fields).definition();
    let tables = [ROWS.definition()];
    for (index, expected) in [
        (single("by text", &["text"]), "the index by text of table rows: the name must match"),
        (single("by", &[]), "the index by of table rows: list one field for each"),
        (ROWS.index::<(String, String)>("by", &["text", "text"]).definition(), "each field only once"),
    ] {
        assert_panics(|| checked_indexes([index], &tables), expected);
    }
    let index = single("by", &["text"]);
    assert_panics(|| checked_indexes([index], &[]), "declare the table");
    assert_panics(|| checked_indexes([index, single("a", &["text"]), index], &tables), "its own name");
    let nine = ["a", "b", "c", "d", "e", "f", "g", "h", "i"].map(|name| single(name, &["text"]));
    assert_panics(|| checked_indexes(nine, &tables), "the index i of table rows: a table has at most 8");
    checked_indexes(*nine.first_chunk::<8>().unwrap(), &tables);
}

#[test]
fn fields_must_match_the_schema_of_the_row() {
    macro_rules! refuse {
        ($($field:literal)*: $expected:literal) => {$({
            struct Bad;
            #[plugin]
            impl Bad {
                const ROWS: Table<u8, Row> = ROWS;
                const BY: Index<u8, Row, String> = ROWS.index("by", &[$field]);
            }
            assert_panics(Harness::<Bad>::new, concat!("the index by of table rows: ", $expected));
        })*};
    }
    refuse!("missing" "record.text": "the row has no field");
    refuse!("wide": "the field \"wide\" has the type integer, not string");
    refuse!("float": "the field \"float\" cannot be indexed");
    refuse!("decimal": "the field \"decimal\" cannot be indexed");
    refuse!("bytes": "the field \"bytes\" cannot be indexed");
    refuse!("list": "the field \"list\" cannot be indexed");
    refuse!("record": "the field \"record\" cannot be indexed");
}

#[test]
fn the_codes_of_indexes_are_reserved_only_in_a_plugin_that_has_one() {
    #[rejections]
    enum Rejection {
        Duplicate,
    }
    struct Bad;
    #[plugin(rejections = Rejection)]
    impl Bad {
        const ROWS: Table<u8, Row> = ROWS;
        const BY: Index<u8, Row, String> = ROWS.index("by", &["text"]);
    }
    struct Good;
    #[plugin(rejections = Rejection)]
    impl Good {}
    assert_panics(Harness::<Bad>::new, "DUPLICATE is reserved, because table rows has the index by");
    let description = Harness::<Good>::new().raw().query(r#"{"method":"$describe"}"#).reply_text();
    assert!(description.contains(r#""rejections":{"DUPLICATE":{}}"#), "{description}");
}

#[test]
#[should_panic = "declare the index by of table rows"]
fn an_index_must_be_declared() {
    struct Bad;
    #[plugin(rejections = IndexError)]
    impl Bad {
        const ROWS: Table<u8, Row> = ROWS;

        #[query]
        fn count(ctx: &View) -> Result<usize, IndexError> {
            Ok(ROWS.index::<String>("by", &["text"]).scan(ctx)?.rows().count())
        }
    }
    let _ = Harness::new().run(Bad::call().count());
}
