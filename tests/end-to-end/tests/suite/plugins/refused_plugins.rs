//! Tests of plugin uploads that the node must refuse.

use quorate_end_to_end::{Cluster, Settings, component, requests::reason_of};
use quorate_proto::reason;
use std::fs;

/// Assembles a component or module from the WebAssembly text format.
fn assemble(text: &str) -> Vec<u8> {
    wat::parse_str(text).expect("valid text")
}

#[tokio::test]
async fn invalid_upload_is_refused_with_specific_reason() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let foreign = r#"(component (import "wasi:http/types@0.2.0" (instance)))"#;
    let version = r#"(component (import "quorate:machine/host@9.0.0" (instance)))"#;
    let cases: [(&str, Vec<u8>, &str, &str); 6] = [
        ("a text", b"this is no wasm".to_vec(), reason::PLUGIN_NOT_WASM, ""),
        ("half a file", b"\0asm".to_vec(), reason::PLUGIN_NOT_WASM, ""),
        ("a core module", assemble("(module)"), reason::PLUGIN_CORE_MODULE, "component"),
        (
            "an empty component",
            assemble("(component)"),
            reason::PLUGIN_WRONG_WORLD,
            "quorate:machine/machine",
        ),
        ("a foreign import", assemble(foreign), reason::PLUGIN_FOREIGN_IMPORT, "wasi:http/types@0.2.0"),
        ("another version", assemble(version), reason::PLUGIN_WRONG_VERSION, "9.0.0"),
    ];
    for (case, bytes, expected, expected_text) in cases {
        let refused = cluster.upload_bytes(1, "test/bad@1", &bytes).await.expect_err(case);
        assert_eq!(reason_of(&refused), expected, "{case}: {refused:?}");
        assert!(refused.message().contains(expected_text), "{case}: {}", refused.message());
    }
    cluster.upload("counter").await;
}

#[tokio::test]
async fn oversized_component_is_refused() {
    let settings = Settings {
        nodes: 1,
        configuration: "[limits]\nplugin_bytes_max = 4096\n".to_owned(),
        ..Settings::default()
    };
    let cluster = Cluster::start_with(settings).await;
    let bytes = fs::read(component("counter")).expect("a component");
    assert!(bytes.len() > 4096);
    let refused = cluster.upload_bytes(1, "test/counter@1", &bytes).await.expect_err("too large");
    assert_eq!(reason_of(&refused), reason::PLUGIN_TOO_LARGE, "{refused:?}");
}

#[tokio::test]
async fn published_version_is_immutable() {
    let cluster = Cluster::start().await;
    let counter = fs::read(component("counter")).expect("a component");
    let kv = fs::read(component("kv")).expect("a component");
    cluster.upload_bytes(1, "test/one@1", &counter).await.expect("published");
    cluster.upload_bytes(2, "test/one@1", &counter).await.expect("uploading the same bytes again succeeds");
    let refused = cluster.upload_bytes(3, "test/one@1", &kv).await.expect_err("other bytes");
    assert_eq!(reason_of(&refused), reason::VERSION_TAKEN, "{refused:?}");
    cluster.upload_bytes(3, "test/one@2", &kv).await.expect("another version");
}
