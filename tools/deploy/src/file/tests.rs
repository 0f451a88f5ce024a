//! Tests of the application file's syntax and errors.

use super::*;
use quorate_command::exit::Exit;
use std::fs;

/// A valid file of five lines, which ends in the table of a group.
const MINIMAL: &str = "tenant = 'shop'\n[plugins.kv]\ncomponent = 'kv.wasm'\n[groups.users]\nplugin = 'kv'\n";

fn parse_text(text: &str) -> Result<Vec<PluginEntry>, Failure> {
    parse(Path::new("app/quorate-app.toml"), text, None).map(|application| application.plugins)
}

#[test]
fn all_keys_are_read_and_paths_are_relative_to_the_file() {
    let text = format!(
        "{MINIMAL}
        [plugins.orders]
        source = 'orders'
        clients = ['web/orders.ts']
        stubs = ['stock/orders.ts']
        [groups.orders]
        plugin = 'orders'
        replicas = 5
        checkpoints = 'background'
        ordered = true
        split_at = ['g', 'p']
        fixed = false
        split_size = '1MiB'
        split_load = 250
        split_after = '2s'
        merge_after = '1min'
        keep_events = {{ for = '1h', bytes = '2KiB' }}
        consumers = ['billing']
        limits.timers_max = 1_000"
    );
    let plugins = parse_text(&text).expect("valid");
    let [kv, orders] = &plugins[..] else { panic!("{plugins:?}") };
    assert_eq!(kv.source, Source::Component("app/kv.wasm".into()));
    assert_eq!(Vec::from_iter(kv.target.groups.values()), [&GroupSpec::default()]);
    assert_eq!(orders.source, Source::Directory("app/orders".into()));
    assert_eq!(orders.clients, [PathBuf::from("app/web/orders.ts")]);
    assert_eq!(orders.stubs, [PathBuf::from("app/stock/orders.ts")]);
    let expected = GroupSpec {
        replicas: Some(5),
        checkpoints: Some(CheckpointMode::Background),
        sharding: Some(ShardingOptions {
            partitioning: Partitioning::Ordered.into(),
            split_at: vec!["g".into(), "p".into()],
            ranges: 0,
            policy: Some(ShardingPolicy {
                fixed: Some(false),
                split_bytes: Some(1 << 20),
                split_millicores: Some(250),
                split_after_ms: Some(2_000),
                merge_after_ms: Some(60_000),
            }),
        }),
        allows_any_sharding: false,
        limits: [(RETENTION_TIME_LIMIT, 3_600_000), (RETENTION_SIZE_LIMIT, 2_048), ("timers_max", 1_000)]
            .into(),
        consumers: ["billing".to_owned()].into(),
    };
    let name: GroupName = "shop/orders".parse().expect("a name");
    assert_eq!(orders.target.groups, BTreeMap::from([(name, expected)]));
}

#[test]
fn tenant_argument_overrides_the_file() {
    let tenant: TenantName = "staging".parse().expect("a name");
    let plugins = parse(Path::new(FILE_NAME), MINIMAL, Some(&tenant)).expect("valid").plugins;
    let Target { plugin, groups } = &plugins[0].target;
    assert_eq!(plugin.to_string(), "staging/kv");
    assert_eq!(Vec::from_iter(groups.keys().map(GroupName::tenant)), ["staging"]);
}

#[test]
fn errors_name_the_file_the_line_and_a_remedy() {
    for (appended, line, expected) in [
        ("replica = 3", 6, "unknown field `replica`"),
        ("replicas = 8", 6, "from 1 to 7"),
        ("checkpoints = 'never'", 6, "`background`"),
        ("checkpoints = \u{201c}inline\u{201d}", 6, "straight quotes"),
        ("hashed = 0", 6, "from 1 to 1024"),
        ("ordered = true\nhashed = 2", 7, "both"),
        ("split_at = ['a']", 6, "add ordered = true"),
        ("ordered = true\nsplit_at = ['a', 'a']", 7, "distinct"),
        ("fixed = true", 4, "need a sharded group"),
        ("hashed = 2\nsplit_size = '1KiB'", 7, "at least 16384"),
        ("hashed = 2\nsplit_load = 0", 7, "nonzero"),
        ("hashed = 2\nmerge_after = '0s'", 7, "out of range"),
        ("keep_events = { for = 'long' }", 6, "such as \"30min\""),
        ("keep_events = { for = '1h', bytes = '1.5MiB' }", 6, "whole number"),
        ("keep_events = { for = '1h' }\nlimits.event_retention_ms = 5", 7, "already sets"),
        ("consumers = ['billing']", 6, "add keep_events"),
        ("keep_events = { for = '1h' }\nconsumers = ['Billing']", 7, "lowercase"),
        ("limits.timer_max = 1", 6, "timers_max"),
        ("limits.fuel_per_command = 1", 6, "from 10000"),
        ("[groups.other]\nplugin = 'lock'", 7, "no plugin \"lock\""),
        ("[plugins.lock]\nsource = 'lock'\nsends_to = ['kv', 'users']", 8, "no plugin \"users\""),
        ("[groups.'users:7']\nplugin = 'kv'", 6, "invalid name"),
        ("[plugins.lock]\nsource = 'lock'", 6, "no group runs"),
        ("[plugins.lock]\nsource = 'lock'\ncomponent = 'lock.wasm'", 6, "exactly one"),
    ] {
        let failure = parse_text(&format!("{MINIMAL}{appended}\n")).expect_err(appended);
        assert!(failure.message.starts_with(&format!("app/quorate-app.toml:{line}:")), "{failure}");
        assert!(failure.cure.is_some() && failure.to_string().contains(expected), "{failure}");
        assert_eq!(failure.exit, Exit::Usage);
    }
    for (text, expected) in [
        ("", "`tenant`"),
        ("tenant = 'a'", "no plugins"),
        ("tenant = 'a'\n[plugins.b]\nsource = 'b'", "no group runs"),
    ] {
        assert!(parse_text(text).expect_err(text).message.contains(expected), "{text}");
    }
}

#[test]
fn file_may_have_a_bom_and_crlf_but_not_utf_16() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = locate(directory.path());
    let text = format!("\u{feff}{}", MINIMAL.replace('\n', "\r\n"));
    fs::write(&path, &text).expect("written");
    assert_eq!(read(&path, None).expect("valid"), parse(&path, MINIMAL, None).expect("valid"));
    fs::write(&path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).expect("written");
    assert!(read(&path, None).expect_err("UTF-16").message.contains("UTF-16"));
}

#[test]
fn example_in_the_manual_is_valid() {
    let page = include_str!("../../../../docs/plugins/applications.md");
    let block = page.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next());
    parse_text(block.expect("the page has an example")).expect("valid");
}
