//! Tests of the `expect` precondition of commands.

use super::*;

#[test]
fn version_precondition_fails_after_config_creation_metadata_change_or_removal() {
    let mut config = Harness::new();
    let command = |name: &str, expect: &Value| json!({ name: { "config": app(), "expect": expect } });
    publish_with(&mut config, &json!({ "expect": "absent" }), "a");
    assert_refused(&mut config, &command("publish", &json!("absent")), "conflict");

    let first = version(&get(&mut config).0);
    publish_with(&mut config, &json!({ "expect": first, "about": { "description": "new" } }), "a");
    assert_refused(&mut config, &command("publish", &first), "conflict");
    assert_refused(&mut config, &command("remove", &first), "conflict");
    assert_refused(&mut config, &json!({ "remove": { "config": app(), "cas_md5": "0" } }), "other-md5");

    let second = version(&get(&mut config).0);
    assert_eq!(apply(&mut config, &command("remove", &second)), "done");
    assert_refused(&mut config, &command("publish", &second), "conflict");
    publish(&mut config, "a");
    assert_refused(&mut config, &command("publish", &first), "conflict");
}
