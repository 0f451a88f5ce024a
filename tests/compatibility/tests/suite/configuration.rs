//! Checks the released configuration keys, which `released/configuration.toml` lists with their defaults.

use crate::data::archive;
use quorate_compatibility::assert_still_offered;
use quorate_server::config::Config;
use std::path::Path;
use toml::{Table, Value};

/// This key's default is derived from another key, so setting it to the same number is not equivalent to
/// omitting it.
const KEY_WITH_DERIVED_DEFAULT: &str = "lease_margin_ms";

/// The keys, within sections, that have no default.
const KEYS_WITHOUT_DEFAULT: [&str; 6] =
    ["advertise", "certificate", "key", "authorities", "public_certificate", "public_certificate_key"];

fn released() -> Table {
    archive::read_text("configuration.toml").parse().expect("the list is TOML")
}

/// Parses a configuration file, and returns the `Debug` text of the result for comparison.
fn parse_to_debug_text(file: &Table) -> Result<String, String> {
    let config = Config::parse(&file.to_string(), Path::new("/etc/quorate.toml"));
    config.map(|config| format!("{config:?}")).map_err(|error| error.to_string())
}

/// Returns the keys of all sections as `(section, key)` pairs.
fn keys(file: &Table) -> Vec<(String, String)> {
    let sections = file.iter().filter_map(|(name, section)| Some((name, section.as_table()?)));
    sections.flat_map(|(name, section)| section.keys().map(|key| (name.clone(), key.clone()))).collect()
}

fn section<'a>(file: &'a mut Table, name: &str) -> &'a mut Table {
    file.get_mut(name).and_then(Value::as_table_mut).expect("the section is in the list")
}

/// Returns a valid string value for `key` that differs from its value in `released/configuration.toml`.
fn alternative_value(key: &str) -> &'static str {
    match key {
        "advertise" => "other.example:7300",
        "origins" | "collector" => "http://other.example:4317",
        "plain" => "clients",
        "initial_mode" => "advise",
        "local" => "always",
        "trusted_proxies" => "127.0.0.0/8",
        _ => "other",
    }
}

#[test]
fn every_released_key_is_read() {
    let complete = released();
    let unchanged = parse_to_debug_text(&complete).expect("every released key is still known");
    for text in ["released", "/etc/data", "0.0.0.0:7300", "one.example:7300"] {
        assert!(unchanged.contains(text), "{text} is not read: {unchanged}");
    }
    for (name, key) in keys(&complete) {
        let mut changed = complete.clone();
        match section(&mut changed, &name).get_mut(&key) {
            // These keys reject small nonzero values, so adding 1 to their default would be invalid.
            Some(Value::Integer(number))
                if ["plugin_memory_bytes_max", "disk_capacity_bytes"].contains(&&*key) =>
            {
                *number = 64 * 1024 * 1024;
            }
            Some(Value::Integer(number)) => *number += 1,
            Some(Value::Boolean(flag)) => *flag = !*flag,
            Some(Value::String(text)) => *text = alternative_value(&key).to_owned(),
            Some(Value::Array(texts)) => texts.push(alternative_value(&key).into()),
            Some(Value::Table(labels)) => drop(labels.insert("zone".to_owned(), "a".into())),
            other => panic!("{name}.{key} is {other:?}"),
        }
        let changed = parse_to_debug_text(&changed).unwrap_or_else(|error| panic!("{name}.{key}: {error}"));
        assert_ne!(changed, unchanged, "{name}.{key} has no effect");
    }
}

#[test]
fn every_released_key_keeps_its_default() {
    let complete = released();
    let has_default = |key: &str| key != KEY_WITH_DERIVED_DEFAULT && !KEYS_WITHOUT_DEFAULT.contains(&key);
    for (name, key) in keys(&complete).into_iter().filter(|(_, key)| has_default(key)) {
        let mut without = complete.clone();
        let default = section(&mut without, &name).remove(&key);
        assert_eq!(
            parse_to_debug_text(&without),
            parse_to_debug_text(&complete),
            "the released default of {name}.{key} is {default:?}"
        );
    }
}

#[test]
fn every_key_keeps_its_environment_variable() {
    let page = include_str!("../../../../docs/reference/configuration.md");
    // Another test checks that this page matches the code.
    let rows = page.lines().filter(|line| line.contains("| `QUORATE_CONFIG_"));
    let facts = rows.flat_map(|row| {
        let cells: Vec<_> = row.split('|').map(|cell| cell.trim_matches([' ', '`'])).collect();
        let reloads = (cells[3] == "reload").then(|| format!("{} can be reloaded", cells[1]));
        reloads.into_iter().chain([format!("{} is set by {}", cells[1], cells[2])])
    });
    assert_still_offered("configuration", &facts.collect());
}
