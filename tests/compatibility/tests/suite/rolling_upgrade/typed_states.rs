//! The stored states of the typed plugins that a release's own binary and SDKs build. These tests also show that such a
//! plugin runs on today's host.

use crate::{data::Release, plugin_states::assert_reads_state};

fn assert_reads_typed_state(release: Release, language: &str) {
    let name = format!("probe-{language}");
    let Some(released) = release.built_file(&format!("{name}.wasm")) else { return };
    let replies = assert_reads_state(&released, &name, "typed.toml");
    assert!(replies.contains(r#"[\"soon\",1]"#) && replies.contains(r#"[\"retried\",3]"#), "{replies}");
    if release >= Release::V0_4 {
        let replies = assert_reads_state(&released, &name, "typed-indexes.toml");
        assert!(replies.contains("c13") && replies.contains("added-later"), "{replies}");
    }
}

#[test]
fn go_sdk_reads_state_written_by_typed_plugin_of_the_previous_release() {
    assert_reads_typed_state(Release::PREVIOUS, "go");
}

#[test]
fn python_sdk_reads_state_written_by_typed_plugin_of_the_previous_release() {
    assert_reads_typed_state(Release::PREVIOUS, "python");
}

#[test]
fn rust_sdk_reads_state_written_by_typed_plugin_of_the_previous_release() {
    assert_reads_typed_state(Release::PREVIOUS, "rust");
}

#[test]
fn typescript_sdk_reads_state_written_by_typed_plugin_of_the_previous_release() {
    assert_reads_typed_state(Release::PREVIOUS, "typescript");
}

#[test]
#[ignore = "run by `cargo xtask test --released`"]
fn go_sdk_reads_state_written_by_typed_plugin_of_release_0_3() {
    assert_reads_typed_state(Release::V0_3, "go");
}

#[test]
#[ignore = "run by `cargo xtask test --released`"]
fn python_sdk_reads_state_written_by_typed_plugin_of_release_0_3() {
    assert_reads_typed_state(Release::V0_3, "python");
}

#[test]
#[ignore = "run by `cargo xtask test --released`"]
fn rust_sdk_reads_state_written_by_typed_plugin_of_release_0_3() {
    assert_reads_typed_state(Release::V0_3, "rust");
}

#[test]
#[ignore = "run by `cargo xtask test --released`"]
fn typescript_sdk_reads_state_written_by_typed_plugin_of_release_0_3() {
    assert_reads_typed_state(Release::V0_3, "typescript");
}
