//! Tests of CSV in the forms that people save.

use super::*;
use std::io::{self, Read};

const CLEAN: &str =
    "id,city,customerName,total,paid,code\n1,köln,Zoë,1219.90,true,a\n2,bonn,\"Li \"\"Jr.\"\"\",5,false,\n";
const EXPECTED: [&str; 2] = [
    r#"["köln",1,{"customerName":"Zoë","total":"1219.90","paid":true,"code":"a"}]"#,
    r#"["bonn",2,{"customerName":"Li \"Jr.\"","total":"5","paid":false}]"#,
];

#[test]
fn saved_forms_give_the_same_rows() {
    let semicolons = CLEAN.replace(',', ";");
    let forms = [
        CLEAN.to_owned(),
        CLEAN.trim_end().to_owned(),
        CLEAN.replace('\n', "\r\n"),
        CLEAN.replace('\n', "\r"),
        CLEAN.replace('\n', "\n\n,,,,,\n \n"),
        CLEAN.replace('\n', ",,\n"),
        CLEAN.replace(',', "\t"),
        CLEAN.replace(',', "|"),
        format!("\u{feff}{CLEAN}"),
        format!("sep=;\r\n{semicolons}"),
        format!("Orders, by city\n\nExported today,,\n{CLEAN}"),
        semicolons.replace("1219.90", "1.219,90"),
        CLEAN.replace("1219.90", "\"1,219.90\""),
        CLEAN.replace("id,city,customerName", "ID, City ,Customer Name"),
        CLEAN.replace("true", "TRUE").replace("false", " no"),
        CLEAN.replace("\n2,", &format!("\n\u{feff}{}\n2.0,", CLEAN.lines().next().unwrap())),
    ];
    for form in forms {
        assert_eq!(rows(&flat(), &form), EXPECTED, "{form:?}");
    }
    assert_eq!(rows(&flat(), utf_16(&format!("\u{feff}{CLEAN}"))), EXPECTED);
    let padded = rows(&flat(), CLEAN.replace(',', ", "));
    assert_start(&padded, &[EXPECTED[0], "line 3, customerName: has a space before its opening quote"]);
}

#[test]
fn quoted_empty_cell_is_empty_text_unless_all_cells_are_quoted() {
    let row =
        |header: &str, code: &str| rows(&flat(), format!("{header}\r\n1,\"a,b\",c,1,t,{code}\r\n")).concat();
    let header = "id,city,customerName,total,paid,code";
    assert!(row(header, r#""""#).ends_with(r#""paid":true,"code":""}]"#));
    assert!(row(header, "").ends_with(r#""paid":true}]"#));
    assert!(row(&format!("\"{}\",", header.replace(',', r#"",""#)), r#""""#).ends_with(r#""paid":true}]"#));
}

#[test]
fn escapes_of_a_database_are_not_stored_as_text() {
    for (separator, code, is_refused) in [
        ("\t", r"\N", true),
        (",", r"\N", true),
        ("\t", r"a\nb\\c", true),
        ("\t", r"a\\c", true),
        ("\t", r#""a\nb""#, false),
        ("\t", r"C:\Users\new", false),
        (",", r"a\nb", false),
    ] {
        let input = "id,city,customerName,total,paid,code\n1,a,b,1,t,".replace(',', separator) + code;
        let row = rows(&flat(), input).concat();
        assert_eq!(row.starts_with("line 2, code: has a backslash"), is_refused, "{row}");
    }
}

#[test]
fn column_in_two_spellings_is_refused() {
    assert_refused(&flat(), CLEAN.replace(",code", ",code,Code"), "Code occurs more than once");
}

#[test]
fn other_encodings_need_their_name() {
    let latin = encoding_rs::WINDOWS_1252.encode(CLEAN).0;
    assert_start(&rows(&flat(), &latin), &["line 2, city: is not UTF-8", EXPECTED[1]]);
    let encoded = |label: &str| Options { encoding: Some(label.into()), ..flat() };
    assert_eq!(rows(&encoded("latin1"), &latin), EXPECTED);
    assert_start(&rows(&encoded("euc-jp"), &latin), &["line 2: is not EUC-JP", EXPECTED[1]]);
    assert_refused(&encoded("ansi"), CLEAN, "not a known encoding");
    assert_refused(&flat(), utf_16(CLEAN), "UTF-16");
    assert_refused(&flat(), b"PK\x03\x04", "workbook");
    assert_refused(&flat(), b"\x1f\x8b", "compressed");
}

/// Returns the JSON of one cell, or its problem.
fn cell(options: &Options, separator: &str, column: &str, text: &str) -> String {
    let header =
        format!("id,city,customerName,total,paid,{column}").replace(",total,paid,total", ",code,paid,total");
    let input = format!("{header}\n1,x,y,1,1,").replace(',', separator)
        + &format!("\"{}\"", text.replace('"', "\"\""));
    let row = rows(options, input).remove(0);
    serde_json::from_str::<Value>(&row).map_or(row, |row| row[2][column].to_string())
}

#[test]
fn numbers_are_exact_or_refused() {
    let comma = Options { decimal_mark: Some(','), ..flat() };
    for (options, separator, column, text, expected) in [
        (&flat(), ",", "total", "1.234", r#""1.234""#),
        (&flat(), ";", "total", "1.234", "pass --decimal-mark"),
        (&flat(), ",", "total", "1,234", "pass --decimal-mark"),
        (&flat(), ",", "count", "1.000", "pass --decimal-mark"),
        (&comma, ";", "total", "1.234", r#""1234""#),
        (&comma, ";", "total", "1,234", r#""1.234""#),
        (&comma, ";", "total", "1.5", "not a number"),
        (&flat(), ";", "total", "0,125", r#""0.125""#),
        (&flat(), ";", "total", "−1\u{202f}234,50", r#""-1234.50""#),
        (&flat(), ",", "total", "12,34,567.5", r#""1234567.5""#),
        (&flat(), ",", "total", "1,2,3", "not a number"),
        (&flat(), ",", "total", "-.50", r#""-0.50""#),
        (&flat(), ",", "total", "$5", "not a number"),
        (&flat(), ",", "total", "-", "not a number"),
        (&flat(), ",", "total", " ", "line 2, total: is empty"),
        (&flat(), ",", "count", "+007", "7"),
        (&flat(), ",", "count", "1'234'567", "1234567"),
        (&flat(), ",", "count", "1.5", "not an integer"),
        (&flat(), ",", "count", "-1", "line 2, count: is -1, but its minimum is 0"),
        (&flat(), ",", "big", "9007199254740993", r#""9007199254740993""#),
        (&flat(), ",", "big", "9.0072E+15", "may have lost digits"),
        (&flat(), ";", "weight", "1,500E-03", "0.0015"),
        (&flat(), ",", "weight", "1e999", "beyond the range of a float"),
        (&flat(), ",", "status", " Open", r#""open""#),
        (&flat(), ",", "status", "lost", r#"line 2, status: is "lost", which is none of open, closed"#),
        (&flat(), ",", "tags", r#"{"a": 1}"#, r#"{"a":1}"#),
        (&flat(), ",", "tags", "a=1", "must be JSON"),
    ] {
        let found = cell(options, separator, column, text);
        assert!(
            found == expected || found.starts_with("line") && found.contains(expected),
            "{text}: {found}"
        );
    }
}

#[test]
fn times_need_their_zone_and_order() {
    let berlin = Options { time_zone: Some("Europe/Berlin".into()), ..flat() };
    let format = |format: &str| Options { time_format: Some(format.into()), ..berlin.clone() };
    for (options, text, expected) in [
        (&flat(), "2026-07-01 12:00:00.123456+02", "2026-07-01T10:00:00.123Z"),
        (&flat(), "2026-07-01 12:00:00 UTC", "2026-07-01T12:00:00.000Z"),
        (&flat(), "2026-07-01 12:00", "pass --time-zone"),
        (&berlin, "2026-07-01 12:00", "2026-07-01T10:00:00.000Z"),
        (&berlin, "2026-01-01", "2025-12-31T23:00:00.000Z"),
        (&berlin, "9999-12-31", "9999-12-30T23:00:00.000Z"),
        (&flat(), "9999-12-31 23:59:59.999+00", "9999-12-31T23:59:59.999Z"),
        (&format("%s"), "86400", "1970-01-02T00:00:00.000Z"),
        (&berlin, "2026-10-25 02:30", "skips or repeats"),
        (&berlin, "01/02/2026", "pass --time-format"),
        (&berlin, "infinity", "is no time"),
        (&berlin, "0000-00-00 00:00:00", "is no time"),
        (&berlin, "46204", "pass --time-format"),
        (&format("%d/%m/%Y"), "01/02/2026", "2026-01-31T23:00:00.000Z"),
        (&format("%Y-%m-%d %H:%m"), "2026-03-01 10:07", "the minute %M"),
        (&format("%d/%m/%Y"), "01/02/26", "no century"),
        (&format("%m/%d/%Y"), "13/02/2026", "does not match"),
    ] {
        let found = cell(options, ",", "at", text);
        assert!(found.contains(expected), "{text}: {found}");
    }
    assert_refused(&Options { time_zone: Some("Berlin".into()), ..flat() }, CLEAN, "not a known time zone");
}

#[test]
fn bad_rows_have_their_first_line_with_any_line_ending() {
    let text = "id,city,customerName,total,paid\n\n1,x,\"a\nb\",1,maybe\n\n2,x,a,1\n3,x,a,b,1,true\n,x,a,1,true\n5,,a,1,true\n6,x ,a,1,true";
    let expected = [
        r#"line 3, paid: is "maybe", which is neither"#,
        "line 6: has 4 of the header's 5 cells",
        "line 7, column 6: has no name",
        "line 8, id: is empty",
        "line 9, city: is empty",
        "line 10, city: starts or ends with a space",
    ];
    for ending in ["\n", "\r\n", "\r"] {
        assert_start(&rows(&flat(), text.replace('\n', ending)), &expected);
    }
}

#[test]
fn header_must_fit_the_table() {
    for (from, to, expected) in [
        ("id,", "number,", "no header has the key's column id"),
        ("city", "town", "city is not one of its columns"),
        ("code", "note", "note is not a field of the table"),
        ("code", "total", "total occurs more than once"),
        (",paid", "", "paid is missing; the table has a key of type integer, and the fields customerName"),
    ] {
        assert_refused(&flat(), CLEAN.replacen(from, to, 1), expected);
    }
    let skipping = Options { skipped: vec!["note".into()], ..flat() };
    assert_eq!(rows(&skipping, CLEAN.replace("code", "Note"))[0], EXPECTED[0].replace(r#","code":"a""#, ""));
    assert_refused(&skipping, CLEAN, "note is not one of its columns");
    assert_refused(&Options { routing_column: None, ..flat() }, CLEAN, "--routing-column");
}

#[test]
fn open_quote_does_not_swallow_later_rows() {
    assert_refused(
        &flat(),
        CLEAN.replace("false,", "false,\"b\n3,x,y,1,true,c"),
        "line 3 has a quote that is never closed",
    );
    let endless = b"id,city,customerName,total,paid\n1,\"".chain(io::repeat(b'x'));
    let error = read(endless, &orders(), &flat(), |_| ControlFlow::Continue(())).unwrap_err();
    assert!(error.to_string().contains("line 2 has more than 16777216 bytes"), "{error}");
}

#[test]
fn doubtful_lines_are_not_dropped_or_misread() {
    let header = "id,city,customerName,total,paid\n";
    let stray = rows(&flat(), format!("{header}1,x,\"5 inch,1,1\n2,x,\"b\",1,1\n3,x,\"c\",1,1\n"));
    assert_start(&stray, &["line 2: has text after a closing quote", r#"["x",3,"#]);
    assert_refused(&flat(), format!("1,x,a,1,1\n{header}"), "line 1 looks like a row");
    let marks = rows(&flat(), format!("{header}1,x,a,1.234,1\n2,x,a,\"2.500,50\",1\n"));
    assert_start(
        &marks,
        &["[", r#"line 3, total: is "2.500,50", but an earlier line has another decimal mark"#],
    );
}

#[test]
fn keys_can_be_tuples_and_fields() {
    let key = json!({"type": "array", "prefixItems": [{"type": "string"}, {"type": "integer"}], "minItems": 2, "maxItems": 2});
    let row = json!({"type": "object", "properties": {"seat": {"type": "integer"}}, "required": ["seat"]});
    let (seats, input) = (table(&key, &row, &json!({}), false), "show,seat\nCats,7\n");
    let options = Options { key_columns: vec!["show".into(), "seat".into()], ..Options::default() };
    assert_eq!(try_rows(&seats, &options, input).unwrap(), [r#"["",["Cats",7],{"seat":7}]"#]);
    let routed = Options { routing_key: Some("x".into()), ..options };
    assert!(try_rows(&seats, &routed, input).unwrap_err().to_string().contains("no routing key"));

    let pairs =
        try_rows(&Target::kv("pairs").unwrap(), &Options::default(), "Key;Text\na b;\"c\"\"\"\n").unwrap();
    assert_eq!(pairs, [r#"; "a b" "c\"""#]);
}

#[test]
fn dry_run_finds_conflicts_between_lines() {
    let input = "id,city,customerName,total,paid,code\n1,x,a,1,1,c\n1,y,a,1,1,c\n1,x,a,1,1,c\n1,x,b,1,1,d\n2,x,a,1,1,c\n3,x,a,1,1,d\n";
    let dry_run = Options { dry_run: true, ..flat() };
    let duplicate = "line 6, code: line 2 has the same values in the unique index byCode";
    assert_start(
        &rows(&dry_run, input),
        &["[", "[", "[", "line 5, id: line 2 has the same key", duplicate, "["],
    );
    let replacing = rows(&Options { replace: true, ..dry_run }, input.replace("1,x,b,1,1,d", "1,x,b,1,1,c"));
    assert_start(&replacing, &["[", "[", "[", "[", duplicate, "["]);
}

#[test]
fn array_of_postgresql_names_its_conversion() {
    let target = table(&json!({"type": "integer"}), &json!({"type": "array"}), &json!({}), false);
    let rows = try_rows(&target, &Options::default(), "key,value\n1,{}\n2,\"{a,b}\"").unwrap();
    assert!(rows.len() == 2 && rows.iter().all(|row| row.ends_with("with to_json")), "{rows:?}");
}

#[test]
fn later_header_is_skipped_in_any_spelling_and_refused_with_other_columns() {
    let file =
        |header: &str| format!("id,city,customerName,total,paid\n1,bonn,city,1,t\n{header}\n2,ulm,id,2,f\n");
    assert_eq!(rows(&flat(), file("ID,City,Customer Name,Total,Paid,")), rows(&flat(), file("")));
    assert_start(&rows(&flat(), file("3,city,customerName,total,paid")), &["[", "line 3, total: is", "["]);
    for header in ["id,customerName,city,total,paid", "id,city,customerName,total", "note,id,city,total,paid"]
    {
        assert_refused(&flat(), file(header), "line 3 is a header with other columns");
    }
}

#[test]
fn offset_may_follow_a_space() {
    let file = "id,city,customerName,total,paid,at\n1,a,b,1,t,2026-03-04 13:05:00 +02:00";
    let rows = rows(&flat(), file);
    assert!(rows[0].contains("2026-03-04T11:05:00"), "{rows:?}");
}

#[test]
fn unnamed_column_is_named_by_its_position() {
    let clean = rows(&flat(), "id,city,customerName,total,paid\n7,bonn,a,1,t\n");
    let file = ",id,city,customerName,total,paid\n0,7,bonn,a,1,t\n";
    assert_refused(&flat(), file, "column 1 has no name");
    assert_eq!(rows(&Options { skipped: vec!["column 1".into()], ..flat() }, file), clean);
    let keyed = Options { key_columns: vec!["column 1".into()], ..flat() };
    assert_eq!(rows(&keyed, ",city,customerName,total,paid\n7,bonn,a,1,t\n"), clean);
}
