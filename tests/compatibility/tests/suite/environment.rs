//! Tests that the released environment variables still take effect.

use quorate_end_to_end::{Cluster, Settings, binary, wait};
use serde_json::Value;
use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt, path::Path, process::Command};
use tempfile::TempDir;

/// Returns a `quorate` command whose environment contains only these variables.
fn quorate(arguments: &[&str], variables: &[(&str, &Path)]) -> Command {
    let mut command = Command::new(binary());
    command.args(arguments).env_clear().envs(variables.iter().copied());
    command
}

#[tokio::test]
async fn quorate_server_variable_selects_the_nodes() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    listener.set_nonblocking(true).expect("the listener becomes non-blocking");
    let address = listener.local_addr().expect("the listener has an address").to_string();
    let variables = [("QUORATE_SERVER", Path::new(&address))];
    // The command exits on its own if no node answers.
    let mut command = quorate(&["node", "list"], &variables).spawn().expect("the binary can be started");
    wait::until("the command connects", || async {
        listener.accept().map(drop).map_err(|error| error.to_string())
    })
    .await;
    command.kill().and_then(|()| command.wait()).expect("the command can be killed");
}

#[test]
fn plugin_build_honors_compiler_and_cache_variables() {
    let directory = TempDir::with_prefix("quorate-compatibility-").expect("a temporary directory");
    let path = |name: &str| directory.path().join(name);
    fs::create_dir_all(path("sdk/bin")).expect("the directory is created");
    let compiler = path("sdk/bin/clang");
    fs::write(&compiler, "#!/bin/sh\n: > \"$0.called\"\nexit 1\n").expect("the compiler stub is written");
    fs::set_permissions(&compiler, fs::Permissions::from_mode(0o755))
        .expect("the compiler stub becomes executable");
    fs::write(path("quorate.toml"), "[plugin]\nname = 'a'\nlanguage = 'c'\n")
        .expect("the manifest is written");

    let (home, cache, sdk) = (path("home"), path("cache"), path("sdk"));
    let build = ["plugin", "build", directory.path().to_str().expect("the path is UTF-8")];
    for (variables, expected_cache) in [
        (&[("HOME", &*home), ("WASI_SDK_PATH", &*sdk)][..], home.join(".cache/quorate")),
        (&[("HOME", &*home), ("XDG_CACHE_HOME", &*cache)][..], cache.join("quorate")),
    ] {
        let output = quorate(&build, variables).output().expect("the binary can be started");
        assert!(expected_cache.is_dir(), "{}: {output:?}", expected_cache.display());
    }
    assert!(path("sdk/bin/clang.called").exists(), "the compiler that WASI_SDK_PATH names was not tried");
}

#[test]
fn cli_and_nacos_gateway_read_token_and_ca_file_from_the_environment() {
    // Both values are refused before any connection is made.
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    for (variable, value, expected_text) in
        [("QUORATE_TOKEN", "no-token", "QUORATE_TOKEN"), ("QUORATE_AUTHORITIES", "/no/ca.pem", "/no/ca.pem")]
    {
        let mut gateway = Command::new(binary().with_file_name("quorate-nacos"));
        gateway.args(["import", &address]).env_clear();
        for mut command in [quorate(&["node", "list"], &[]), gateway] {
            let output = command
                .args(["--server", &address])
                .env(variable, value)
                .output()
                .expect("the program starts");
            let errors = String::from_utf8_lossy(&output.stderr);
            assert!(!output.status.success() && errors.contains(expected_text), "{command:?}: {errors}");
        }
    }
}

#[test]
fn backups_read_the_name_of_the_key_file_from_the_environment() {
    let variables = [("QUORATE_BACKUP_KEY_FILE", Path::new("/no/backup.key"))];
    let output =
        quorate(&["backup", "list", "/no/archive"], &variables).output().expect("the program starts");
    assert!(String::from_utf8_lossy(&output.stderr).contains("/no/backup.key"), "{output:?}");
}

#[test]
fn logins_are_read_from_the_directory_that_the_environment_names() {
    // The name has the SHA-256 digest of the address, which `logout` never contacts.
    const FILE: &str = "login-7gFm3HERXUjXSvnW--LE3llvn1R05Pk0Dhq0UFgrZIQ.json";
    for (variable, below) in
        [("QUORATE_LOGINS", ""), ("XDG_CONFIG_HOME", "quorate/logins"), ("HOME", ".config/quorate/logins")]
    {
        let directory = TempDir::with_prefix("quorate-compatibility-").expect("a temporary directory");
        let logins = directory.path().join(below);
        fs::create_dir_all(&logins).expect("the directory is created");
        fs::write(logins.join(FILE), "{}").expect("the login is written");
        let output = quorate(
            &["logout", "--output=json", "--server", "127.0.0.1:7300"],
            &[(variable, directory.path())],
        )
        .output();
        assert!(!logins.join(FILE).exists(), "{variable}: {output:?}");
        let report: Value =
            serde_json::from_slice(&output.expect("the program starts").stdout).expect("JSON");
        assert!(report["removed"] == true && report["servers"][0] == "127.0.0.1:7300", "{report}");
    }
}

#[tokio::test]
async fn quorate_compiled_variable_sets_the_directory_for_compiled_plugins() {
    let mut cluster = Cluster::prepare(&Settings { nodes: 1, ..Settings::default() });
    let compiled = cluster.directory().join("shared-code");
    cluster.node_mut(1).set_environment([("QUORATE_COMPILED", compiled.clone().into())]);
    cluster.node_mut(1).start();
    cluster.ready().await;
    assert!(compiled.is_dir() && !cluster.node(1).data_directory().join("compiled").exists());
}
