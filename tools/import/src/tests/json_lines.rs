//! Tests of JSON Lines, as exported and as flat objects.

use super::*;
use quorate_schema::Shape;

/// Its map is not sorted, and must stay so.
const VALUE: &str = r#"{"customerName":"Zoë","total":"1.50","paid":true,"tags":{"z":1,"a":2}}"#;

fn exported(key: u32) -> String {
    format!(r#"{{"routing_key":"bonn","key":{key},"value":{VALUE}}}"#)
}

#[test]
fn saved_forms_give_the_same_rows() {
    let (clean, expected) = (
        format!("{}\n{}\n", exported(1), exported(2)),
        [1, 2].map(|key| format!(r#"["bonn",{key},{VALUE}]"#)),
    );
    for form in [
        clean.clone().into_bytes(),
        clean.trim_end().into(),
        clean.replace('\n', " \r\n\r\n").into(),
        format!("\u{feff}\n{}", clean.replace('\n', "\n\u{feff}")).into(),
        clean.replace(r#""key":"#, r#" "Key" : "#).into(),
        utf_16(&format!("\u{feff}{clean}")),
    ] {
        assert_eq!(rows(&Options::default(), &form), expected, "{}", form.escape_ascii());
    }
    assert_eq!(rows(&Options::default(), " \n"), [""; 0]);
}

#[test]
fn other_forms_name_their_remedy() {
    let options = Options::default();
    assert_refused(&options, format!("[{}]", exported(1)), "jq -c '.[]'");
    assert_refused(&options, exported(1).replacen('{', "{\n", 1), "span several lines");
    assert_refused(&options, [exported(1), exported(2)].join("\r"), "CR only");
    assert_refused(&Options { decimal_mark: Some(','), ..options }, exported(1), "apply to CSV");
}

#[test]
fn bad_rows_name_their_line_and_field() {
    let lines = [
        exported(1).replace("\"z\":1", "\"z\":\"one\""),
        exported(1).replace("paid", "payed"),
        exported(1).replace("tags", "labels"),
        exported(1).replace(":1,", ":\"1\","),
        exported(1).replace(r#""routing_key":"bonn","#, ""),
        exported(1).replace("bonn", &"b".repeat(1025)),
        exported(1).replace("\"key\"", r#""error":"damaged","key""#),
        exported(1).replace("\"key\"", r#""key":2,"key""#),
        exported(1).replace("Zoë", r"\ud800"),
        exported(1).replace("true", &format!("{}{}", "[".repeat(60), "]".repeat(60))),
        exported(1)[..30].to_owned(),
        exported(1) + &exported(2),
        "7".to_owned(),
        exported(1),
    ];
    let expected = [
        r#"line 1, tags.z: is "one", not integer"#,
        "line 2, paid: is missing",
        "line 3, labels: is not a field of the table",
        r#"line 4, key: is "1", not integer"#,
        "line 5, routing_key: is missing",
        "line 6, routing_key: has more than 1024 bytes",
        "line 7, error: the export could not decode this row",
        "line 8, key: occurs more than once",
        "line 9, value: is not valid JSON",
        "line 10, value: nests more than 60",
        "line 11: is not valid JSON",
        "line 12: is not valid JSON",
        "line 13: is not a JSON object",
        "[",
    ];
    assert_start(&rows(&Options::default(), lines.join("\n")), &expected);
}

#[test]
fn flat_objects_are_read_like_columns() {
    let input =
        r#"{"id":1,"city":"bonn","customer_name":"Zoë","total":"1.50","paid":true,"tags":{"z":1,"a":2}}"#;
    assert_eq!(rows(&flat(), input), rows(&Options::default(), exported(1)));
}

#[test]
fn options_leave_out_fields_and_supply_the_routing_key() {
    let options =
        Options { skipped: vec!["Tags".into()], routing_key: Some("ulm".into()), ..Options::default() };
    let input = [exported(1).replace("bonn", ""), exported(2)].join("\n");
    let first = r#"["ulm",1,{"customerName":"Zoë","total":"1.50","paid":true}]"#;
    assert_start(&rows(&options, input), &[first, "line 2, routing_key: differs from --key"]);
    let moving = Options { skipped: vec!["tags".into(), "routing_key".into()], ..options };
    assert_eq!(rows(&moving, exported(1)), [first]);
}

#[test]
fn kv_takes_bytes_deadlines_and_sequences() {
    let read =
        |table, input: &str| try_rows(&Target::kv(table).unwrap(), &Options::default(), input).unwrap();
    let pairs = read(
        "pairs",
        "{\"key\":{\"hex\":\"005c\"},\"value\":\"\",\"expires_ms\":2000000000000}\n{\"key\":\"a\",\"value\":1}",
    );
    assert_start(&pairs, &["; \"\0\\\\\" \"\" \"2000000000000\"", "line 2, value: is neither a string nor"]);
    assert_start(
        &read("pairs", "key,value,expires_ms\na,b,2000000000"),
        &["line 2, expires_ms: is before 1974"],
    );
    let sequences = read("sequences", "{\"key\":\"n\",\"value\":\"7\"}\n{\"key\":\"n\",\"value\":-1}");
    assert_start(&sequences, &[r#"; "n" "7""#, "line 2, value: is -1, not uint64"]);
}

#[test]
fn routing_key_that_no_method_accepts_is_refused() {
    let mut target = table(&json!({"type": "integer"}), &json!({}), &json!({}), true);
    let Shape::Record(args) = target.description.methods[0].args.shape else { panic!("no record") };
    target.description.records[args.0].fields[0].ty.constraints.insert("maxLength".into(), 4.into());
    let line = |city| format!("{}\n", json!({"routing_key": city, "key": 1, "value": 2}));
    let rows = try_rows(&target, &Options::default(), line("oslo") + &line("berlin") + &line("")).unwrap();
    assert!(rows[2].contains("is empty, but every method"), "{rows:?}");
    assert_start(
        &rows[..2],
        &[r#"["oslo",1,2]"#, r#"line 2, routing_key: is "berlin", but its maxLength is 4"#],
    );
}

#[test]
fn skipped_name_must_match_a_field_or_a_member_of_some_line() {
    let skipping = |name: &str| Options { skipped: vec![name.into()], ..Options::default() };
    let input = [exported(1), exported(2).replace("tags", "labels")].join("\n");
    assert_start(&rows(&skipping("Labels"), &input), &["[", "["]);
    assert_start(&rows(&skipping("weight"), exported(1)), &["["]);
    assert_refused(&skipping("tgas"), &input, r#"has the field "tgas" of --skip"#);
}

#[test]
fn bad_key_is_named_by_its_column() {
    let line =
        |id, city: &str| json!({"id": id, "city": city, "customerName": "", "total": "1", "paid": true});
    let input = format!("{}\n{}", line(json!("x"), "bonn"), line(json!(1), ""));
    assert_start(&rows(&flat(), input), &[r#"line 1, id: is "x""#, "line 2, city: is empty"]);

    let key = json!({"type": "array", "prefixItems": [{"type": "string"}, {"type": "integer"}], "minItems": 2, "maxItems": 2});
    let row = json!({"type": "object", "properties": {"keyword": {"type": "integer"}}});
    let options = Options { key_columns: vec!["show".into(), "seat".into()], ..Options::default() };
    let input =
        format!("{}\n{}", json!({"show": "a", "seat": "b"}), json!({"show": "a", "seat": 1, "keyword": "c"}));
    let rows = try_rows(&table(&key, &row, &json!({}), false), &options, input).unwrap();
    assert_start(&rows, &[r#"line 1, seat: is "b""#, r#"line 2, keyword: is "c""#]);
}

#[test]
fn value_that_kv_cannot_store_names_its_limit() {
    let line = json!({"key": "a", "value": "x".repeat((1 << 20) + 1)}).to_string();
    let rows = try_rows(&Target::kv("pairs").unwrap(), &Options::default(), line).unwrap();
    assert_start(&rows, &["line 1, value: has more than 1048576 bytes"]);
}

#[test]
fn flat_object_may_have_a_field_named_value() {
    let row =
        json!({"type": "object", "properties": {"value": {"type": "string"}, "unit": {"type": "string"}}});
    let target = table(&json!({"type": "string"}), &row, &json!({}), false);
    let read = |line: Value| try_rows(&target, &Options::default(), line.to_string()).unwrap();
    let exported = read(json!({"key": "a", "value": {"unit": "mg", "value": "5"}}));
    assert_start(&exported, &["["]);
    assert_eq!(read(json!({"key": "a", "value": "5", "unit": "mg"})), exported);
    assert_eq!(read(json!({"key": "a", "value": "5"})), [r#"["","a",{"value":"5"}]"#]);
}
