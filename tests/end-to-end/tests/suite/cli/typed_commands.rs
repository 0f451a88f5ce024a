//! Tests of `quorate call`, `quorate client generate` and the check for breaking changes, with the Rust probe
//! plugin.

use quorate_end_to_end::{Cluster, Output, Settings, Walkthrough, binary, component, plain_http, quorate_in};
use serde_json::{Value, json};
use std::{fs, os::unix::fs::MetadataExt, process::Command};

fn run_with_input(cluster: &Cluster, line: &str, input: &str) -> Output {
    let mut arguments: Vec<_> = line.split(' ').collect();
    if !line.starts_with("client generate") && !line.starts_with("plugin test") {
        arguments.push("--timeout=2min");
    }
    quorate_in(cluster.directory(), &cluster.addresses().join(","), &arguments, input)
}

/// Checks the exit code, and that either stream contains `text`.
#[track_caller]
pub(super) fn assert_output(cluster: &Cluster, line: &str, code: i32, text: &str) -> Output {
    let output = run_with_input(cluster, line, "");
    let has_text = output.stdout.contains(text) || output.stderr.contains(text);
    assert!(output.code == code && has_text, "{line}: expected {code} and {text:?}: {output:?}");
    output
}

#[track_caller]
pub(super) fn run(cluster: &Cluster, line: &str) -> Output {
    assert_output(cluster, line, 0, "")
}

/// Starts one node with the typed group `demo/tally` and the untyped group `demo/kv`.
async fn start() -> Cluster {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    for (name, plugin) in [("tally", "probe-rust"), ("kv", "kv")] {
        fs::copy(component(plugin), cluster.directory().join(format!("{name}.wasm"))).expect("copied");
        run(&cluster, &format!("plugin upload demo/{name}@1 {name}.wasm"));
        run(&cluster, &format!("group create demo/{name} --plugin demo/{name}@1"));
    }
    cluster
}

/// Exit code 1 promises that the command was not applied, so a script may repeat it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exit_code_tells_the_outcome_of_a_command_whose_output_cannot_be_written() {
    let cluster = start().await;
    let add = r#"{"method":"add","args":{"name":"n","amount":1}}"#;
    fs::write(cluster.directory().join("lines"), format!("{add}\n").repeat(500)).expect("written");
    let total = || run(&cluster, "call demo/tally add name=n amount=0").stdout.trim().parse::<u64>().unwrap();
    let fail = |line: &str, code: i32, text: &str| {
        let output = Command::new(binary())
            .args(line.split(' ').chain(["--timeout=2min"]))
            .current_dir(cluster.directory())
            .env("QUORATE_SERVER", cluster.addresses().join(","))
            .stdout(fs::File::options().write(true).open("/dev/full").expect("/dev/full exists on Linux"))
            .output()
            .expect("the binary can be started");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.code() == Some(code) && stderr.contains(text), "{line}: {output:?}");
        assert!(stderr.contains("FILE_FAILED"), "{line}: {stderr}");
        stderr
    };
    fail("call demo/tally add name=n amount=1", 4, "the command was applied");
    fail(&format!("submit demo/tally {add} --raw"), 4, "the command was applied");
    fail("call demo/tally add name=n amount=-9", 3, "rejected");
    fail("call demo/tally crash", 5, "trapped");
    fail("call demo/tally whoami", 1, "standard output");
    fail("submit demo/tally --lines lines", 4, "500 replies");
    assert_eq!(total(), 502);
    let stopped = fail("submit demo/tally --lines lines --replies", 4, "resume from line");
    let applied = total() - 502;
    assert!(applied < 500 && stopped.contains(&format!("resume from line {}\n", applied + 1)), "{stopped}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn methods_are_called_by_name() {
    let cluster = start().await;
    let vectors: Value = serde_json::from_str(include_str!("../../../../typed/vectors.json")).expect("JSON");
    for vector in vectors["valid"].as_array().expect("a list") {
        let text = vector["json"].as_str().map_or_else(|| vector["json"].to_string(), str::to_owned);
        // A command line cannot contain NUL.
        if !text.contains('\0') {
            let pair = format!("{}={text}", vector["field"].as_str().expect("a name"));
            assert_eq!(cluster.quorate(&["call", "demo/tally", "native", &pair]).json(), vector["native"]);
        }
    }
    let arguments = "\u{feff}{\"name\": \"7\",\r\n\"amount\": 20}\r\n";
    fs::write(cluster.directory().join("add.json"), arguments).expect("written");
    assert_eq!(run_with_input(&cluster, "call demo/tally add --args -", arguments).stdout, "20\n");
    for (line, code, text) in [
        ("add --args @add.json", 0, "40\n"),
        ("add name=7 amount=2 --idempotency-key k", 0, "42\n"),
        ("add amount=2 name=7 --idempotency-key k", 0, "42\n"),
        ("add name=7 amount=-43", 3, "rejected (NEGATIVE): the total would be -1\n  data: {\"total\":-1}"),
        ("add name=7 amount=-43 --output json", 3, r#""data":{"total":-1}"#),
        ("echo map.a=x", 3, "rejected (INVALID_ARGUMENTS): map.a"),
        ("echo text=\u{1b}\u{9b}", 0, r#""text": "\u001b\u009b""#),
        ("crash", 5, "probe crashed"),
        ("ad", 2, "did you mean add?"),
        ("add name=7", 2, "add(name: text, amount: integer) -> integer"),
        ("add name=7 amount=1 --consistency local", 2, "does not apply to the command add"),
        ("add name=7 amount=1 --live", 2, "does not apply to the command add"),
        ("whoami --idempotency-key k", 2, "does not apply to the query whoami"),
        ("whoami --max-staleness 1s", 2, "--consistency bounded"),
        ("whoami --consistency local", 0, "null"),
    ] {
        assert_output(&cluster, &format!("call demo/tally {line}"), code, text);
    }
    let answer = run(&cluster, "call demo/tally add name=7 amount=0 --output json").json();
    assert_eq!([&answer["outcome"], &answer["reply"]], [&json!("reply"), &json!(42)]);
    let listing = run(&cluster, "call demo/tally").stdout;
    let (_, rejections) = listing.split_once("Rejection codes:").expect("a section");
    assert!(rejections.contains("\n  NEGATIVE"), "{listing}");
    assert_output(&cluster, "call demo/kv get", 1, "PLUGIN_NOT_TYPED");
    calls_follow_a_split(&cluster);
    http_calls_need_no_routing_key(&cluster).await;
    plugin_test_checks_resharding(&cluster);
}

fn calls_follow_a_split(cluster: &Cluster) {
    run(cluster, "call demo/tally fill route=zoë name=n start=0 count=1 value=moved");
    run(cluster, "group shard demo/tally");
    run(cluster, "group split demo/tally --at m");
    assert_output(cluster, "call demo/tally get route=zoë name=n number=0", 0, "moved");
    run(cluster, "call demo/tally remove route=zoë name=n number=0");
    assert_output(cluster, "call demo/tally add name=7 amount=1", 0, "43\n");
    assert_output(cluster, "call demo/tally add name=7 amount=2 --idempotency-key k", 0, "42\n");
    assert_output(cluster, "call demo/tally whoami --key zoë", 2, "the plugin declares its routing keys");
}

async fn http_calls_need_no_routing_key(cluster: &Cluster) {
    run(cluster, "group create demo/untyped --plugin demo/kv@1 --hashed 2");
    let row = json!({ "route": "zoë", "name": "n", "number": 5 });
    let fill = json!({ "route": "zoë", "name": "n", "start": 5, "count": 1, "value": "posted" });
    for (path, method, args, status, text) in [
        ("tally/commands", "fill", &fill, 200, ""),
        ("tally/queries", "get", &row, 200, "posted"),
        ("tally/commands", "add", &json!({ "name": "7", "amount": 1 }), 200, "44"),
        ("tally/queries", "get", &json!({ "route": 1 }), 422, "route"),
        ("untyped/queries", "get", &row, 400, "KEY_REQUIRED"),
    ] {
        let (request, body) =
            (format!("POST /v1/groups/demo/{path}"), json!({ "method": method, "args": args }));
        let response =
            plain_http::send_request(cluster.node(1).address(), &request, "", body.to_string().as_bytes())
                .await;
        assert!(response.status == status && response.body.contains(text), "{body}: {response:?}");
    }
}

fn plugin_test_checks_resharding(cluster: &Cluster) {
    for (plugin, key, code, text) in [
        ("ledger-memory", "a", 0, "slices moved"),
        ("ledger-memory", "!kept", 1, "kept state"),
        ("counter", "a", 1, "does not export `resharding`"),
    ] {
        let script = format!("[[case]]\nname = 'a'\nsteps = [{{ key = '{key}', apply = 'add {key} 1' }}]");
        fs::write(cluster.directory().join("tests.toml"), script).expect("written");
        fs::copy(component(plugin), cluster.directory().join("tested.wasm")).expect("copied");
        assert_output(cluster, "plugin test tested.wasm --resharding", code, text);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn component_group_and_json_description_all_generate_the_same_client() {
    let cluster = start().await;
    let path = |name| cluster.directory().join(name);
    let read = |name| fs::read_to_string(path(name)).expect(name);
    // The manual page's commands write `tally.json`, and generate `web/tally.ts` from the component.
    let _ = Walkthrough::for_pages(&["docs/plugins/calling.md"], &[], &cluster).execute();
    assert!(read("web/tally.ts").contains("export class Tally "));
    let inode = || fs::metadata(path("web/tally.ts")).expect("a file").ino();
    let before = inode();
    assert_output(&cluster, "client generate --group demo/tally --out web/tally.ts", 0, "is up to date");
    assert_eq!(inode(), before);
    assert_eq!(run(&cluster, "client generate tally.json --lang ts").stdout, read("web/tally.ts"));
    let renamed = run(&cluster, "client generate tally.json --name Other --out web/tally.ts --output json");
    assert_eq!(renamed.json(), json!({"file": "web/tally.ts", "changed": true}));

    fs::write(path("main.go"), "package main\n").expect("written");
    fs::write(path("wide.json"), b"\xff\xfe{\0}\0").expect("written");
    for (file, text) in [
        ("tally.go", "package main\n"),
        ("my-api/tally.go", "package myapi\n"),
        ("src/main/java/a/b/Counts.java", "package a.b;"),
    ] {
        run(&cluster, &format!("client generate tally.json --out {file}"));
        assert!(read(file).contains(text), "{file}");
    }
    for (line, code, text) in [
        ("tally.json --out main.go", 1, "refusing to overwrite"),
        ("tally.json --out tally.txt", 2, "cannot determine the language"),
        ("tally.json --lang ts --package a", 2, "only Go and Java"),
        ("wide.json --lang ts", 1, "UTF-16"),
        ("kv.wasm --lang ts", 1, "PLUGIN_NOT_TYPED"),
    ] {
        assert_output(&cluster, &format!("client generate {line}"), code, text);
    }
    assert_eq!(read("main.go"), "package main\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrade_verification_reports_breaking_changes_to_caller_with_publish_role() {
    let cluster = start().await;
    // Renaming a query in the binary gives a second version without another build.
    let mut renamed = fs::read(component("probe-rust")).expect("the probe");
    for offset in 0..renamed.len() {
        if renamed[offset..].starts_with(b"whoami") {
            renamed[offset] = b'W';
        }
    }
    fs::write(cluster.directory().join("renamed.wasm"), renamed).expect("written");
    for line in [
        "plugin upload demo/tally@2 renamed.wasm",
        "tenant create demo",
        "token create publisher --tenant demo --role publish --out publisher",
        "token create root --role admin --out root",
        "cluster secure --quiet 1ms --token-file root",
    ] {
        run(&cluster, line);
    }
    let group = |line: &str, code, text| {
        assert_output(&cluster, &format!("group {line} --token-file publisher"), code, text)
    };
    group("upgrade demo/tally demo/tally@1 --verify-only", 0, "0 breaking changes");
    group("upgrade demo/tally demo/kv@1 --verify-only", 1, "plugin: is no longer typed");
    assert!(!group("upgrade demo/kv demo/kv@1 --verify-only", 0, "").stdout.contains("breaking"));
    let refused = group("upgrade demo/tally demo/tally@2 --verify --output json", 1, "UPGRADE_DIFFERS");
    assert_eq!(
        serde_json::from_str::<Value>(&refused.stdout).expect("a report")["breaking_changes"],
        json!([{"subject": "query whoami", "path": "", "message": "was removed", "affects_state": false}])
    );
    group("pause demo/tally", 0, "");
    group("upgrade demo/tally demo/tally@2 --verify-only", 1, "query whoami: was removed");
    group("resume demo/tally", 0, "");
    group("upgrade demo/tally demo/tally@2 --verify --accept-differences", 0, "1 breaking change");
    assert_output(&cluster, "call demo/tally Whoami --token-file publisher", 0, r#""name": "publisher""#);

    group("create demo/small --plugin demo/tally@1 --limit reply_bytes_max=1024", 0, "");
    assert_output(&cluster, "call demo/small --token-file publisher", 1, "failed to describe itself");
    group("upgrade demo/small demo/tally@2 --verify-only", 1, "query whoami: was removed");
    api_reports_same_breaking_changes(&cluster).await;
}

async fn api_reports_same_breaking_changes(cluster: &Cluster) {
    let token = fs::read_to_string(cluster.directory().join("publisher")).expect("the token");
    let headers = format!("content-type: application/json\r\nauthorization: Bearer {}\r\n", token.trim());
    let change = |subject: &str, message: &str| json!([{"subject": subject, "message": message}]);
    for (name, plugin, compared, changes) in [
        ("demo/small", "demo/tally@1", json!(true), Value::Null),
        ("demo/small", "demo/tally@2", json!(true), change("query whoami", "was removed")),
        ("demo/small", "demo/kv@1", json!(true), change("plugin", "is no longer typed")),
        ("demo/kv", "demo/kv@1", Value::Null, Value::Null),
    ] {
        let request = json!({"name": name, "plugin": plugin}).to_string();
        let method = "POST /quorate.v1.Groups/VerifyUpgrade";
        let body = plain_http::send_request(cluster.node(1).address(), method, &headers, request.as_bytes())
            .await
            .body;
        let response: Value = serde_json::from_str(&body).expect("JSON");
        assert!(response["reason"].is_null(), "{request}: {body}");
        assert_eq!(response["descriptionsCompared"], compared, "{request}: {body}");
        assert_eq!(response["breakingChanges"], changes, "{request}: {body}");
    }
}
