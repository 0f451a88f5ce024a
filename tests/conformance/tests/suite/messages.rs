//! Tests that the raw SDKs send messages and receive their outcomes. The `bank` example covers Rust.

use crate::components::{checked, skip_if_unbuildable};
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
fn assert_links_interfaces_only_if_used(language: &str) {
    if skip_if_unbuildable(language) {
        return;
    }
    for (name, expected) in [("relay", true), ("dictionary", false)] {
        let plugin = checked(language, name);
        assert_eq!([plugin.imports_outbox, plugin.has_answers], [expected; 2], "{name}");
    }
}

#[test]
fn only_c_plugins_that_use_messages_link_their_interfaces() {
    assert_links_interfaces_only_if_used("c");
}

#[test]
fn only_go_plugins_that_use_messages_link_their_interfaces() {
    assert_links_interfaces_only_if_used("go");
}
