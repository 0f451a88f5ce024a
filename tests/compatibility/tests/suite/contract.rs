//! Checks the plugin contract, the WIT package of version 0.1.0. Components that were built against it import
//! and export its functions by name and type.

use quorate_compatibility::assert_still_offered;
use std::collections::BTreeSet;

const CONTRACT: &str = include_str!("../../../../wit/machine.wit");

/// Removes comments, and collapses whitespace to single spaces.
fn normalize(text: &str) -> String {
    let lines = text.lines().map(|line| line.split("//").next().unwrap_or_default());
    lines.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

/// Returns each item of the interfaces and worlds, prefixed with its scope. An item ends at a semicolon or at
/// its closing brace.
fn items(text: &str) -> Vec<String> {
    let (mut items, mut scope, mut item, mut depth) = (Vec::new(), String::new(), String::new(), 0);
    for character in text.chars() {
        match character {
            '{' if depth == 0 => scope = std::mem::take(&mut item).trim().to_owned(),
            '}' if depth == 1 => item.clear(),
            ';' if depth < 2 => items.push(format!("{scope} {}", std::mem::take(&mut item).trim())),
            '}' if depth == 2 => items.push(format!("{scope} {}}}", std::mem::take(&mut item).trim())),
            _ => item.push(character),
        }
        depth += i32::from(character == '{') - i32::from(character == '}');
    }
    items
}

#[test]
fn plugin_wit_interface_functions_keep_their_names_and_types() {
    assert_still_offered("contract", &items(&normalize(CONTRACT)).into_iter().collect::<BTreeSet<_>>());
}
