//! Tests of the command `import`.

use super::*;

#[test]
fn import_writes_only_missing_pairs_unless_it_replaces() {
    let mut kv = kv_with(&[("same", "1"), ("other", "1")]);
    let rows = r#"; new "" 5000 ; same 1 ; other 2 ; same 1 5000 ; "" 1"#;
    let verdicts = "added\nunchanged\nkept\nkept\nrefused a key must not be empty";
    assert_eq!(
        kv.apply(format!("import pairs dry-run {rows}")).rejection_text(),
        format!("DRY_RUN\n{verdicts}")
    );
    assert_eq!(kv.query("contains new").reply_text(), "false");
    assert_eq!(kv.apply(format!("import pairs {rows}")).reply_text(), verdicts);
    assert_eq!(kv.query("multi-get new other").reply_text(), "new \"\"\nother 1");
    assert_eq!(kv.query("deadline new").reply_text(), "5000");

    assert_eq!(kv.apply("import pairs replace ; new \"\" ; other 2").reply_text(), "replaced\nreplaced");
    assert_eq!(kv.query("deadline new").reply_text(), "");
    assert_eq!(kv.query("get other").reply_text(), "2");
    assert!(kv.apply(format!("import pairs ; far 1 {}", u64::MAX)).reply_text().contains("ten years"));
}

#[test]
fn imported_sequence_continues() {
    let mut kv = kv();
    assert_eq!(kv.apply("import sequences ; ids 41 ; ids 41").reply_text(), "added\nunchanged");
    assert_eq!(kv.apply("allocate ids 1").reply_text(), "42 42");
    let replaced = kv.apply("import sequences replace ; ids 41 ; ids 256").reply_text().to_owned();
    assert!(
        replaced.starts_with("refused the sequence is") && replaced.ends_with("\nreplaced"),
        "{replaced}"
    );
    assert_eq!(kv.apply("reset ids").reply_text(), "ok");
    assert_eq!(kv.apply("import sequences replace ; ids 41").reply_text(), "added");
}

#[test]
fn malformed_import_is_rejected() {
    for command in
        ["import rows ; a 1", "import pairs force ; a 1", "import pairs ; a", "import sequences ; a 1 2"]
    {
        assert!(kv().apply(command).rejection_text().starts_with("expected `import"), "{command}");
    }
}
