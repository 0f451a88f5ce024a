//! Tests that the raw SDKs send messages and receive their outcomes. The `bank` example covers Rust.

use crate::components::{checked, subject};
use crate::scripts::assert_passes_script;

#[test]
fn c_plugin_sends_messages_and_receives_answers() {
    assert_passes_script("c", "relay");
}

#[test]
fn go_plugin_sends_messages_and_receives_answers() {
    assert_passes_script("go", "relay");
}

#[test]
fn js_plugin_sends_messages_and_receives_answers() {
    assert_passes_script("js", "relay");
}

#[test]
fn python_plugin_sends_messages_and_receives_answers() {
    assert_passes_script("python", "relay");
}

/// In JavaScript and Python, the manifest selects the interfaces instead of the linker.
#[test]
fn only_plugins_that_use_messages_link_their_interfaces() {
    for language in ["c", "go"].into_iter().filter(|language| subject(language, "relay").is_some()) {
        for (name, expected) in [("relay", true), ("dictionary", false)] {
            let plugin = checked(language, name);
            assert_eq!([plugin.imports_outbox, plugin.has_answers], [expected; 2], "{language}-{name}");
        }
    }
}
