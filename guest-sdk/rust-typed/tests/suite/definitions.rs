//! Tests of the definition errors that the compiler cannot detect.

use quorate_typed::{Table, View, events, plugin, rejections, testing::Harness};

#[test]
#[should_panic = "two tables have the name rows"]
fn table_names_are_unique() {
    struct Bad;
    #[plugin]
    impl Bad {
        const A: Table<u8, u8> = Table::new("rows");
        const B: Table<u8, u8> = Table::new("rows");
    }
    let _ = Harness::<Bad>::new();
}

#[test]
#[should_panic = "must be a required string argument"]
fn routing_key_must_be_a_non_optional_string_argument() {
    struct Bad;
    #[plugin]
    impl Bad {
        #[query(routing_key = show)]
        fn get(_: &View, show: Option<String>) {}
    }
    let _ = Harness::<Bad>::new();
}

#[test]
#[should_panic = "UNKNOWN_METHOD is reserved"]
fn sdk_rejection_codes_are_reserved() {
    #[rejections]
    enum Rejection {
        UnknownMethod,
    }
    struct Bad;
    #[plugin(rejections = Rejection)]
    impl Bad {}
    let _ = Harness::<Bad>::new();
}

#[test]
#[should_panic = "\"a.b\" must match"]
fn event_renamed_to_invalid_name_panics() {
    #[events]
    enum Event {
        #[serde(rename = "a.b")]
        Renamed,
    }
    struct Bad;
    #[plugin(events = Event)]
    impl Bad {}
    let _ = Harness::<Bad>::new();
}

#[test]
#[should_panic = "return type as `Result`"]
fn method_returning_type_alias_of_result_panics() {
    type Attempt = Result<u8, String>;
    struct Bad;
    #[plugin]
    impl Bad {
        #[query]
        fn get(_: &View) -> Attempt {
            Err("failed".into())
        }
    }
    let _ = Harness::new().run(Bad::call().get());
}

#[test]
#[should_panic = "declare the table rows"]
fn a_table_must_be_declared() {
    struct Bad;
    #[plugin]
    impl Bad {
        #[query]
        fn get(ctx: &View) -> Option<u8> {
            Table::<u8, u8>::new("rows").get(ctx, 1)
        }
    }
    let _ = Harness::new().run(Bad::call().get());
}
