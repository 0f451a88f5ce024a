//! Tests of configuration through `QUORATE_CONFIG_` environment variables.

use super::{keys::Key, *};
use std::{ffi::OsString, fs, os::unix::ffi::OsStringExt};

const FILE: &str = r#"cluster = "production"
node = 1
folder = "data"
nodes = [{ id = 1, address = "one.example:7300" }]
[timeouts]
election_ms = 2000
[limits]
apply_threads = 3
observer_threads = 5
"#;

/// Loads a file, if any, with these variables. Names are given without the prefix.
fn load(file: Option<&str>, variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
    let directory = tempfile::tempdir().expect("a directory");
    let path = file.map(|text| {
        let path = directory.path().join("node.toml");
        fs::write(&path, text).expect("the file is written");
        path
    });
    let variables =
        variables.iter().map(|(name, value)| (format!("QUORATE_CONFIG_{name}").into(), value.into()));
    ConfigSource::new(path, variables.collect())?.load()
}

#[test]
fn environment_variable_overrides_one_key_of_the_file() {
    let node =
        load(Some(FILE), &[("LIMITS__APPLY_THREADS", "4\r"), ("CLUSTER", "\"2024\"")]).expect("valid").node;
    assert_eq!((node.apply_threads, node.observer_threads, node.cluster.as_str()), (4, 5, "2024"));
}

#[test]
fn every_example_key_can_be_set_by_environment_variable_without_a_file() {
    let example = example().replace("hosts = []", r#"hosts = ["a.example"]"#);
    let mut variables = Vec::new();
    for (name, value) in example.parse::<toml::Table>().expect("TOML") {
        match value {
            toml::Value::Table(keys) => {
                variables.extend(keys.into_iter().map(|(key, value)| (format!("{name}__{key}"), value)));
            }
            value => variables.push((name, value)),
        }
    }
    assert_eq!(variables.len(), Key::all().count());
    let variables: Vec<_> =
        variables.iter().map(|(name, value)| (name.to_uppercase(), value.to_string())).collect();
    let variables: Vec<_> = variables.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let mut from_variables = load(None, &variables).expect("valid");
    from_variables.node.plugin_instances_fixed = false;
    let from_file = Config::parse(&example, Path::new("node.toml")).expect("valid");
    assert_eq!(format!("{from_variables:?}"), format!("{from_file:?}"));

    // A reload compares and prints these values.
    for value in from_file.values() {
        let name = value.key.replace('.', "__").to_uppercase();
        let (_, written) = variables.iter().find(|(known, _)| *known == name).expect("a key of the example");
        let parse = |text: &str| text.parse::<toml::Value>().expect("TOML");
        assert_eq!(parse(&value.value), parse(written), "{name}");
    }
}

#[test]
fn environment_variables_accept_comma_separated_lists_and_inline_tables() {
    let variables = [
        ("NODES", "1=[::1]:7300, 2=two.example:7300"),
        ("HTTP__HOSTS", "a.example,b.example"),
        ("LIMITS__UPLOADS_MAX", "9"),
        ("LIMITS", "{ uploads_max = 7, apply_threads = 8 }"),
    ];
    let node = load(Some(FILE), &variables).expect("valid").node;
    assert_eq!(
        node.initial_nodes,
        [(NodeId(1), "[::1]:7300".to_owned()), (NodeId(2), "two.example:7300".to_owned())]
    );
    assert_eq!(node.http_hosts, ["a.example", "b.example"]);
    assert_eq!((node.uploads_max, node.apply_threads, node.observer_threads), (9, 8, 5));
}

#[test]
fn relative_path_in_variable_uses_working_directory() {
    assert!(load(Some(FILE), &[]).expect("valid").node.data_directory.is_absolute());
    assert_eq!(
        load(Some(FILE), &[("FOLDER", "data")]).expect("valid").node.data_directory,
        Path::new("data")
    );
}

#[test]
fn invalid_variable_error_names_the_variable() {
    for (name, value, part) in [
        ("LIMITS__APPLY_THREADS", "0", "must be 1 to 256"),
        ("HTTP__TRUSTED_PROXIES", "10.0.0.0/33", "not an IP address or a CIDR range"),
        ("LIMITS__APPLY_THREADS", "many", "apply_threads = 2"),
        ("LIMITS__APPLY_THREADS", "", "apply_threads = 2"),
        ("LIMITS__APPLY_THREADS", "99999999999999999999", ""),
        ("LIMITS__UPLOADS_MAX", "auto", "must be a number"),
        ("LIMITS__UPLOADS_MAX", "never", "must be a number"),
        ("SNAPSHOTS__LOCAL", "sometimes", r#""always" or "never""#),
        ("SNAPSHOTS__LOCAL", "false", r#""auto", "always" or "never""#),
        ("LIMITS__APLY_THREADS", "4", "did you mean QUORATE_CONFIG_LIMITS__APPLY_THREADS?"),
        ("LIMITS_APPLY_THREADS", "4", "did you mean QUORATE_CONFIG_LIMITS__APPLY_THREADS?"),
        ("apply_threads", "4", "did you mean QUORATE_CONFIG_LIMITS__APPLY_THREADS?"),
        ("SERVICE_HOST", "10.0.0.1", "enableServiceLinks"),
        ("LIMITS", "{ threads = 1 }", "unknown key threads"),
        ("LIMITS", "4", "whole section"),
        ("TIMEOUTS__HEARTBEAT_MS", "900", "three times"),
        ("NODE", "0", "must be 1 to"),
        ("NODES", "one.example:7300", "ID=ADDRESS"),
        ("NODES", "1=one.example", "host:port"),
        ("NODES", "[{ id = 1 }]", "address"),
        ("HTTP__HOSTS", "[\"a\"", "write it as in"),
        ("PLACEMENT__LABELS", "zone", "zone"),
        ("PLACEMENT__LABELS", "zone=a,zone=b", "zone"),
        ("PLACEMENT__LABELS", r#"{ zone = "a,rack=7" }"#, "a,rack=7"),
        ("PLACEMENT__LABELS", r#"{ example.zone = "a" }"#, "quote the key"),
        ("PLACEMENT__LABELS", "7", "zone=a,rack=7"),
        ("PLACEMENT__INITIAL_MODE", "off", r#""act" or "advise""#),
        ("PLACEMENT__DISK_CAPACITY_BYTES", "100", "at least 1048576"),
        ("PLACEMENT__DISK_CAPACITY_BYTES", "100GB", "a number of bytes"),
        ("TLS__KEY", "node.key", "certificate"),
        ("TRACES__BEGUN_PER_MILLION", "-1", "-1"),
    ] {
        let error = load(Some(FILE), &[("CLUSTER", "other"), (name, value)]).expect_err(name).to_string();
        let is_named = error.starts_with(&format!("environment variable QUORATE_CONFIG_{name}: "));
        assert!(is_named && error.contains(part), "{name}={value}: {error}");
    }
    let binary = vec![("QUORATE_CONFIG_CLUSTER".into(), OsString::from_vec(vec![0xff]))];
    assert!(ConfigSource::new(None, binary).expect_err("not text").to_string().contains("not UTF-8"));
}

#[test]
fn kubernetes_variables_for_a_service_named_quorate_are_ignored() {
    let links = ["QUORATE_PORT", "QUORATE_SERVICE_HOST", "QUORATE_PORT_7300_TCP_ADDR"];
    assert!(
        ConfigSource::new(None, links.map(|name| (name.into(), "tcp://10.0.0.1:7300".into())).into()).is_ok()
    );
}

#[test]
fn without_a_config_file_the_error_lists_missing_environment_variables() {
    let error = load(None, &[("CLUSTER", "c"), ("FOLDER", "d")]).expect_err("incomplete").to_string();
    assert!(error.ends_with("--config, or set QUORATE_CONFIG_NODE, QUORATE_CONFIG_NODES"), "{error}");
}

#[test]
fn plugin_instance_limit_is_exempt_from_automatic_lowering_only_if_set_explicitly() {
    let is_fixed = |variables| load(Some(FILE), variables).expect("valid").node.plugin_instances_fixed;
    assert!(!is_fixed(&[]) && !is_fixed(&[("LIMITS__PLUGIN_INSTANCES_MAX", "auto")]));
    assert!(is_fixed(&[("LIMITS__PLUGIN_INSTANCES_MAX", "2000")]));
}

#[test]
fn node_id_can_be_derived_from_the_ordinal_in_the_host_name() {
    let load = |host: &str| {
        let variables = [
            ("HOSTNAME", host),
            ("QUORATE_CONFIG_CLUSTER", "c"),
            ("QUORATE_CONFIG_NODE", "ordinal"),
            ("QUORATE_CONFIG_FOLDER", "data"),
            ("QUORATE_CONFIG_NODES", "1=db-0.db:7300,2=db-1.db:7300"),
        ];
        ConfigSource::new(None, variables.map(|(name, value)| (name.into(), value.into())).into())?.load()
    };
    let node = load("my-db-1.nodes.prod-7").expect("valid").node;
    assert_eq!((node.node, node.is_ordinal, node.address.as_str()), (NodeId(2), true, "db-1.db:7300"));
    for host in ["db", "db-x", "db-999"] {
        let error = load(host).expect_err("no ordinal").to_string();
        assert!(error.contains("QUORATE_CONFIG_NODE") && error.contains(&format!("{host:?}")), "{error}");
    }
}

#[test]
fn labels_come_from_the_file_a_variable_or_flags() {
    let file = format!("{FILE}[placement.labels]\nzone = \"a\"\nrack = 7\n");
    let labels = |variables: &[_]| load(Some(&file), variables).expect("valid").node.labels;
    assert_eq!(labels(&[]).to_string(), "rack=7,zone=a");
    assert_eq!(labels(&[("PLACEMENT__LABELS", "zone=, host=h1\r")]).to_string(), "host=h1");
    assert!(labels(&[("PLACEMENT__LABELS", "")]).is_empty());

    let flags = ["zone=b", "zone=c"].map(|flag| flag.parse().expect("a label"));
    assert_eq!(placement::with_flags(&labels(&[]), &flags[..1]).expect("valid").to_string(), "rack=7,zone=b");
    let repeated = placement::with_flags(&labels(&[]), &flags).expect_err("two zones").to_string();
    assert!(repeated.contains("--label") && repeated.contains("zone"), "{repeated}");
}
