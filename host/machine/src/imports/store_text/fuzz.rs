//! The fuzz harness of shapes and rows. An input is a shape, a zero byte, a value, a byte 255 and a key's parts.

use super::{row, shape::Shape};
use quorate_values::{Decimal, Time};
use serde_json::Value;

/// A shape as an SDK would generate it, which has every kind of step. Its fields are sorted, like those of a `Value`.
const GENERATED: &str = concat!(
    "text {\"key\":[\nstring 0 20\ntext ,\ninteger -5 1000\n",
    "text ],\"value\":{\"at\":\ntime\n",
    "skip 1 ,\"note\":\nskip 2 \nskip 1 null\nstring 1 5\n",
    "text ,\"price\":\ndecimal\n",
    "text ,\"state\":\nskip 1 \"paid\"\ntext \"open\"\ntext }}",
);

/// Returns inputs that are accepted.
#[must_use]
pub fn seeds() -> Vec<Vec<u8>> {
    let key = b"\x02a\"\xc3\xa9\0\x01\x01\x80\0\0\0\0\0\0\x07";
    let seed = |note: &str| {
        let value = format!(r#"{{"at":"2024-02-29T01:02:03.456Z",{note}"price":"-1.50","state":"open"}}"#);
        [GENERATED.as_bytes(), b"\0", value.as_bytes(), b"\xff", key].concat()
    };
    ["", r#""note":null,"#, r#""note":"é\n\u0001😀","#].map(seed).into()
}

/// Returns whether the input's row matches its shape.
///
/// # Panics
/// If the row matches [`GENERATED`], but violates that schema, or would change if it were decoded and written again.
#[must_use]
pub fn run(input: &[u8]) -> bool {
    let (shape, pair) = split_at_byte(input, 0);
    let (value, key) = split_at_byte(pair, 0xff);
    let render = |shape: &str| {
        let mut json = Vec::new();
        row::append(&mut json, key, value, &Shape::parse(shape).ok()?).map(|()| json)
    };
    if let Some(json) = render(GENERATED) {
        check(&json);
    }
    str::from_utf8(shape).ok().and_then(render).is_some()
}

fn split_at_byte(bytes: &[u8], separator: u8) -> (&[u8], &[u8]) {
    let mut parts = bytes.splitn(2, |byte| *byte == separator);
    (parts.next().unwrap_or_default(), parts.next().unwrap_or_default())
}

fn check(json: &[u8]) {
    let row: Value = serde_json::from_slice(json).expect("a matching row is JSON");
    assert_eq!(row.to_string().as_bytes(), json);
    assert!(row["key"][1].as_i64().is_some_and(|number| (-5..=1000).contains(&number)));
    let text = |field: &str| row["value"][field].as_str();
    assert_eq!(
        text("at").and_then(|at| at.parse::<Time>().ok()).map(|at| at.to_string()).as_deref(),
        text("at")
    );
    assert!(text("note").is_none_or(|note| !note.is_empty() && note.chars().count() <= 5));
    assert!(text("price").is_some_and(|price| price.parse::<Decimal>().is_ok()));
    assert!(matches!(text("state"), Some("paid" | "open")));
}

#[test]
fn seeds_are_accepted() {
    assert!(seeds().iter().all(|seed| run(seed)));
}
