//! Tests that replay, restore and upgrade verification run commands with their original callers.

use super::{Fixture, replay::records};
use quorate_end_to_end::wait;
use quorate_guests::Guest;
use serde_json::json;
use std::fs;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archived_commands_keep_their_caller_identity() {
    const SUBMIT: &str = "x --idempotency-key first --timeout 2min";
    let fixture = Fixture::start(1).await;
    let anonymous = Guest::store().apply("(call $ok (i32.const 0) (i32.const 0))");
    for (version, guest) in [(1, Guest::store().caller()), (2, anonymous)] {
        fs::write(fixture.path("who.wasm"), guest.bytes()).expect("written");
        fixture.ok(&format!("plugin upload test/who@{version} who.wasm --timeout 2min"));
    }
    fixture.cluster.create("who", "who").await;
    fixture.ok("tenant create test");
    fixture.ok("token create ada --tenant test --role write --out ada");
    let archiver = fixture.spawn("backup run ARCHIVE --tenant test --continuous");
    wait::until("the group has a base", async || {
        if fixture.objects("/base/").is_empty() { Err(archiver.log()) } else { Ok(()) }
    })
    .await;
    fixture.ok(&format!("submit test/who {SUBMIT} --token-file ada"));
    assert_eq!(archiver.terminate().await.code, 0);

    let call = &records(&fixture.ok("replay ARCHIVE test/who --output json"), "call")[0];
    assert_eq!(call["caller"], json!({ "tenant": "test", "name": "ada", "role": "write" }));
    assert_eq!(call["reply"], "test/ada/write");
    assert!(fixture.ok("replay ARCHIVE test/who").contains(r#"command from "test/ada" (write)"#));

    // Without the caller, both versions would reply with nothing.
    let verified = fixture.run("group upgrade test/who test/who@2 --verify-only --timeout 2min");
    assert!(verified.stdout.contains("test/ada/write"), "{verified:?}");

    fixture.ok("backup restore ARCHIVE test/who --replace");
    let repeat = fixture.json(&format!("submit test/who {SUBMIT} --token-file ada"));
    assert_eq!((&repeat["reply"], &repeat["repeated"]), (&call["reply"], &json!(true)));
    fixture.fails(&format!("submit test/who {SUBMIT}"), "IDEMPOTENCY_KEY_REUSED");
}
