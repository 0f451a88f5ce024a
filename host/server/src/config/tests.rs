//! Tests of parsing and validating the configuration file, and of the generated example.

use super::*;
use std::{env, fs, time::Duration};

const GOOD: &str = r#"cluster = "production"
node = 2
folder = "data"
listen = "0.0.0.0:7300"

[[nodes]]
id = 1
address = "one.example:7300"

[[nodes]]
id = 2
address = "two.example:7300"

[timeouts]
election_ms = 2000
request_default_ms = 5000
lease_margin_ms = 300
hibernate_after_ms = 60000

[limits]
plugin_bytes_max = 1048576

[snapshots]
entries = 500
interval_ms = 60000
interval_entries_min = 7
kept = 3
bytes_per_second_max = 1000000
total_bytes_per_second_max = 3000000
sends_max = 2

[replicas]
check_entries = 70
check_interval_ms = 5000
rebuild = false
"#;

fn parse(text: &str) -> Result<Config, ConfigError> {
    Config::parse(text, Path::new("/etc/quorate/node.toml"))
}

/// Parses `VALID_CONFIG` with `from` replaced by `to`, and returns the line, column and message of the error.
fn error(from: &str, to: &str) -> (usize, usize, String) {
    assert!(GOOD.contains(from), "{from}");
    match parse(&GOOD.replacen(from, to, 1)) {
        Err(ConfigError::At { place, why, .. }) => (place.line, place.column, why),
        other => panic!("{from} -> {to}: {other:?}"),
    }
}

#[test]
fn a_good_file_is_read_whole() {
    let config = parse(GOOD).expect("a valid file");
    assert_eq!(config.node.cluster, "production");
    assert_eq!(config.node.node, NodeId(2));
    assert_eq!(config.node.data_directory, Path::new("/etc/quorate/data"));
    assert_eq!(config.listen, "0.0.0.0:7300");
    assert_eq!(config.node.address, "two.example:7300");
    assert_eq!(
        config.node.initial_nodes,
        [(NodeId(1), "one.example:7300".to_owned()), (NodeId(2), "two.example:7300".to_owned())]
    );
    assert_eq!(config.node.election_timeout, Duration::from_secs(2));
    assert_eq!(config.node.request_timeout_default, Duration::from_secs(5));
    assert_eq!(config.node.lease_margin, Some(Duration::from_millis(300)));
    assert_eq!(config.node.hibernate_after, Some(Duration::from_secs(60)));
    assert_eq!(config.node.plugin_bytes_max, 1_048_576);
    assert_eq!((config.node.snapshot_entries, config.node.snapshots_kept), (500, 3));
    assert_eq!(config.node.snapshot_interval, Some(Duration::from_secs(60)));
    assert_eq!(config.node.snapshot_interval_entries_min, 7);
    assert_eq!((config.node.check_entries, config.node.rebuild_replicas), (70, false));
    assert_eq!(config.node.check_interval, Some(Duration::from_secs(5)));
    assert_eq!((config.node.snapshot_bytes_per_second_max, config.node.snapshot_sends_max), (1_000_000, 2));
    assert_eq!(config.node.snapshot_total_bytes_per_second_max, 3_000_000);
}

#[test]
fn what_is_not_said_has_a_default() {
    let text = "cluster = \"c\"\nnode = 1\nfolder = \"/d\"\nnodes = [{ id = 1, address = \"[::1]:7300\" }]";
    let config = parse(text).expect("a short file");
    assert_eq!(config.listen, "[::1]:7300");
    assert_eq!(config.node.data_directory, Path::new("/d"));
    assert_eq!(config.node.request_timeout_max, Duration::from_secs(300));
}

#[test]
fn the_example_says_the_defaults() {
    let example = example();
    let (head, _) = example.split_once("\n[timeouts]").expect("a section");
    let (whole, short) = (parse(&example).expect("valid"), parse(head).expect("the rest has defaults"));
    assert_eq!(format!("{whole:?}"), format!("{short:?}"));
}

#[test]
fn the_example_says_every_key_and_section() {
    // The error for an unknown key lists all known keys.
    let (_, _, why) = error("cluster =", "nothing = 1\ncluster =");
    let known: Vec<&str> = why.split('`').skip(3).step_by(2).collect();
    assert!(known.contains(&"cluster") && known.contains(&"limits"), "{why}");
    let example = example();
    for key in known {
        let forms = [format!("{key} = "), format!("[{key}]"), format!("[[{key}]]")];
        let is_said = example.lines().any(|line| forms.iter().any(|form| line.starts_with(form)));
        assert!(is_said, "{key}");
    }
}

#[test]
fn the_example_fits_the_help() {
    // The help indents the example by 2 columns, and wraps at 100.
    for line in example().lines() {
        assert!(line.chars().count() <= 98, "{line}");
    }
}

#[test]
fn the_page_shows_the_example() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/configuration.md");
    let page = fs::read_to_string(&path).expect("the page exists");
    let (before, rest) = page.split_once("```toml\n").expect("an example");
    let (_, rest) = rest.split_once("```").expect("a closing fence");
    // The table of keys ends the page.
    let (between, _) = rest.split_once("| key |").expect("a table");
    let row = |key: keys::Key| {
        let applied = if key.is_reloadable { "reload" } else { "restart" };
        format!("| `{}` | `{}` | {applied} |\n", key.path(), key.variable())
    };
    let rows: String = keys::Key::all().map(row).collect();
    let expected = format!(
        "{before}```toml\n{}```{between}| key | variable | a change needs |\n| --- | --- | --- |\n{rows}",
        example()
    );
    if env::var_os("QUORATE_WRITE_DOCS").is_some() {
        fs::write(path, expected).expect("the page is writable");
    } else {
        assert_eq!(page, expected, "QUORATE_WRITE_DOCS=1 cargo test -p quorate-server writes it");
    }
}

#[test]
fn snapshots_can_be_kept_from_being_taken_by_time() {
    let config = parse(&GOOD.replacen("interval_ms = 60000", "interval_ms = 0", 1)).expect("valid");
    assert_eq!(config.node.snapshot_interval, None);
}

#[test]
fn a_group_can_be_kept_from_sleeping() {
    let config = parse(&GOOD.replacen("after_ms = 60000", "after_ms = 0", 1)).expect("valid");
    assert_eq!(config.node.hibernate_after, None);
}

#[test]
fn advertise_is_where_others_are_told_to_go() {
    let config =
        parse(&GOOD.replacen("listen =", "advertise = \"nat.example:9\"\nlisten =", 1)).expect("valid");
    assert_eq!(config.node.address, "nat.example:9");
    assert_eq!(config.node.initial_nodes[1].1, "nat.example:9");
    let config = parse(&format!("{GOOD}[http]\nadvertise = \"outside.example:80\"\n")).expect("valid").node;
    assert_eq!(
        (config.address.as_str(), config.http_address.as_str()),
        ("two.example:7300", "outside.example:80")
    );
    assert_eq!(config.http_hosts, ["outside.example"]);
}

#[test]
fn the_files_for_tls_are_meant_from_where_the_configuration_is() {
    let section = "[tls]\ncertificate = \"own.pem\"\nkey = \"/keys/own.key\"\nauthorities = \"all.pem\"\n";
    let tls = parse(&format!("{GOOD}{section}")).expect("valid").node.tls.expect("a section");
    assert_eq!((tls.cluster.as_str(), tls.plain), ("production", Plain::Everybody));
    assert_eq!(tls.certificate, Path::new("/etc/quorate/own.pem"));
    assert_eq!(tls.key, Path::new("/keys/own.key"));
    let half = format!("{GOOD}{section}public_certificate = \"web.pem\"\n");
    assert!(parse(&half).expect_err("no key").to_string().contains("must be set together"));
    let both = parse(&format!("{half}public_certificate_key = \"web.key\"\n")).expect("valid");
    let public = both.node.tls.and_then(|tls| tls.public).expect("a public certificate");
    assert_eq!(
        [public.certificate, public.key],
        ["/etc/quorate/web.pem", "/etc/quorate/web.key"].map(Path::new)
    );
    let refused = parse(&format!("{GOOD}{section}plain = \"all\"\n")).expect_err("not a valid value of plain");
    assert!(refused.to_string().contains("everybody, clients or nobody"), "{refused}");
}

#[test]
fn a_file_that_is_not_toml_is_refused_at_its_line() {
    let (line, _, _) = error("folder = \"data\"", "folder = data");
    assert_eq!(line, 3);
    let (line, _, why) = error("node = 2", "node = 2\nnode = 3");
    assert_eq!(line, 3, "{why}");
}

#[test]
fn a_file_is_read_as_people_save_it() {
    let clean = format!("{:?}", parse(GOOD).expect("a valid file"));
    for text in [format!("\u{feff}{GOOD}"), GOOD.replace('\n', "\r\n"), GOOD.trim_end().to_owned()] {
        assert_eq!(format!("{:?}", parse(&text).expect("the same file")), clean, "{text:?}");
    }
    let (line, _, why) = error("folder = \"data\"", "folder = \u{201c}data\u{201d}");
    assert!(line == 3 && why.contains("use straight quotes"), "{line}: {why}");
    let (_, _, why) = error("folder = \"data\"", "folder = data");
    assert!(!why.contains("use straight quotes"), "{why}");

    let folder = tempfile::tempdir().expect("a temporary directory");
    let path = folder.path().join("node.toml");
    let wide: Vec<u8> = format!("\u{feff}{GOOD}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(&path, wide).expect("written");
    let error = Config::load(&path).expect_err("not UTF-8");
    assert!(error.to_string().contains("invalid encoding; save it as UTF-8"), "{error}");
}

#[test]
fn an_unknown_key_is_refused_at_its_line() {
    let (line, column, why) = error("election_ms", "electoin_ms");
    assert_eq!((line, column), (15, 1));
    assert!(why.contains("electoin_ms") && why.contains("election_ms"), "{why}");
    assert_eq!(error("[snapshots]", "[snapshot]").0, 23);
}

#[test]
fn a_value_of_another_type_is_refused_where_it_stands() {
    let (line, column, why) = error("node = 2", "node = \"2\"");
    assert_eq!((line, column), (2, 8), "{why}");
    assert_eq!(error("node = 2", "node = -2").0, 2);
}

#[test]
fn a_missing_key_is_named() {
    let (_, _, why) = error("cluster = \"production\"\n", "");
    assert!(why.contains("cluster"), "{why}");
}

#[test]
fn values_that_cannot_be_are_refused_where_they_stand() {
    for (from, to, line, column, part) in [
        ("node = 2", "node = 3", 2, 8, "not among [[nodes]]"),
        ("node = 2", "node = 0", 2, 8, "must be 1 to"),
        ("\"production\"", "\"Production!\"", 1, 11, "invalid name"),
        ("\"data\"", "\"\"", 3, 10, "folder is empty"),
        ("\"0.0.0.0:7300\"", "\"7300\"", 4, 10, "host:port"),
        ("\"0.0.0.0:7300\"", "\"host:99999\"", 4, 10, "host:port"),
        ("\"0.0.0.0:7300\"", "\"http://host:1\"", 4, 10, "host:port"),
        ("\"0.0.0.0:7300\"", "\"::1:7300\"", 4, 10, "host:port"),
        ("one.example:7300", "0.0.0.0:7300", 8, 11, "not a reachable address"),
        ("id = 2", "id = 1", 11, 6, "duplicate id 1"),
        ("one.example:7300", "two.example:7300", 12, 11, "address of node 1"),
        ("election_ms = 2000", "election_ms = 200", 15, 15, "three times"),
        ("election_ms = 2000", "election_ms = 20", 15, 15, "must be 100 to"),
        (
            "request_default_ms = 5000",
            "request_default_ms = 3600000",
            16,
            22,
            "must not exceed request_max_ms",
        ),
        ("lease_margin_ms = 300", "lease_margin_ms = 2000", 17, 19, "less than election_ms, which is 2000"),
        ("lease_margin_ms = 300", "lease_margin_ms = true", 17, 19, "must be a number"),
        ("lease_margin_ms = 300", "lease_margin_ms = 0.3", 17, 19, "as in `lease_margin_ms = 0`"),
        ("after_ms = 60000", "after_ms = 1999", 18, 22, "at least election_ms, which is 2000"),
        ("plugin_bytes_max = 1048576", "plugin_bytes_max = 1", 21, 20, "must be 1024 to"),
        ("bytes_max = 1048576", "instances_max = 15", 21, 24, "must be 16 to"),
        ("entries = 500", "entries = 0", 24, 11, "must be 10 to"),
        ("interval_ms = 60000", "interval_ms = 999", 25, 15, "must be 1000 to"),
        ("entries_min = 7", "entries_min = 0", 26, 24, "must be 1 to"),
        ("kept = 3", "kept = 1", 27, 8, "must be 2 to"),
        ("max = 1000000", "max = 1", 28, 24, "must be 65536 to"),
        ("max = 3000000", "max = 1", 29, 30, "must be 65536 to"),
        ("sends_max = 2", "sends_max = 0", 30, 13, "must be 1 to"),
        ("check_entries = 70", "check_entries = 0", 33, 17, "must be 1 to"),
        ("check_interval_ms = 5000", "check_interval_ms = 5", 34, 21, "must be 1000 to"),
        ("rebuild = false", "rebuild = 0", 35, 11, "must be true or false"),
    ] {
        let (found_line, found_column, why) = error(from, to);
        assert!(why.contains(part), "{from} -> {to}: {why}");
        assert_eq!((found_line, found_column), (line, column), "{from} -> {to}: {why}");
    }
}

#[test]
fn more_founders_than_may_vote_are_refused() {
    let nodes: String = (3..=8).map(|id| format!("[[nodes]]\nid = {id}\naddress = \"n{id}:1\"\n")).collect();
    let (_, _, why) = error("[timeouts]", &format!("{nodes}[timeouts]"));
    assert!(why.contains("8 [[nodes]]"), "{why}");
}

#[test]
fn an_error_shows_the_line_with_what_is_meant_underlined() {
    let error = parse(&GOOD.replacen("node = 2", "node = 33", 1)).expect_err("no such node");
    let text = error.to_string();
    assert!(text.starts_with("/etc/quorate/node.toml:2:8: node 33 is not among [[nodes]]"), "{text}");
    assert!(text.ends_with("\n   |\n 2 | node = 33\n   |        ^^"), "{text}");
}

#[test]
fn a_place_is_counted_in_characters_and_never_splits_one() {
    let text = "a = \"äöü\"\nb = 1";
    let place = SourceLocation::of(text, 6..8);
    assert_eq!((place.line, place.column), (1, 6));
    assert_eq!(SourceLocation::of(text, 1000..2000).line, 2);
    assert_eq!(SourceLocation::of("", 0..0).to_string(), "   |\n 1 | \n   | ^");
}

#[test]
fn a_file_that_is_not_there_is_said_so() {
    let error = Config::load(Path::new("/nowhere/node.toml")).expect_err("no file");
    assert!(
        error.to_string().contains("failed to read the configuration file /nowhere/node.toml"),
        "{error}"
    );
}
