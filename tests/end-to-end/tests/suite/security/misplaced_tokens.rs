//! Tests that a token passed in place of another argument is never echoed or stored.

use quorate_end_to_end::{Cluster, Settings, binary, plain_http::send_request, wait};
use quorate_types::{Secret, TokenId, TokenText};
use serde_json::json;
use std::{fs, path::Path};
use tokio::process::Command;

/// Appends the name and content of every file below a directory.
fn read_files(directory: &Path, outputs: &mut Vec<(String, String)>) {
    for entry in fs::read_dir(directory).expect("a directory") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            read_files(&path, outputs);
        } else if let Ok(bytes) = fs::read(&path) {
            outputs.push((path.display().to_string(), String::from_utf8_lossy(&bytes).into_owned()));
        }
    }
}

#[tokio::test]
async fn token_passed_in_wrong_argument_never_appears_in_errors_logs_or_data_files() {
    let cluster = Cluster::prepare(&Settings { nodes: 1, ..Settings::default() });
    let log = cluster.node(1).directory().join("debug.log");
    let mut node = Command::new(binary())
        .args(["serve", "--log", "info,quorate_api=debug", "--config"])
        .arg(cluster.node(1).config_file())
        .stderr(fs::File::create(&log).expect("a log file"))
        .kill_on_drop(true)
        .spawn()
        .expect("the node starts");
    wait::until("the node serves", async || {
        let output = cluster.quorate(&["tenant", "create", "acme"]);
        if output.code == 0 { Ok(()) } else { Err(output.stderr) }
    })
    .await;
    let token = TokenText { token: TokenId(7), index: 9, secret: Secret::new([0xab; 32]) }.reveal();
    let mut outputs = Vec::new();
    for line in [
        "token revoke TOKEN",
        "group list --token-file TOKEN",
        "group describe TOKEN --log debug",
        "query acme/TOKEN get --output json",
    ] {
        let output = cluster.quorate(&line.replace("TOKEN", &token).split(' ').collect::<Vec<_>>());
        assert!(output.code != 0 && output.stderr.contains("quorate_7_"), "{line}: {output:?}");
        outputs.push((line.to_owned(), output.stdout + &output.stderr));
    }
    let gateway =
        Command::new(binary().with_file_name("quorate-nacos")).arg(&token).output().await.expect("it runs");
    outputs.push(("the gateway".to_owned(), String::from_utf8_lossy(&gateway.stderr).into_owned()));
    for (method, body) in [
        (token.as_str(), json!({})),
        ("CreateTenant", json!({ "name": token })),
        ("CreateToken", json!({ "name": token, "role": "TOKEN_ROLE_ADMIN" })),
        ("CreateToken", json!({ "name": token[..60], "role": "TOKEN_ROLE_ADMIN" })),
        ("CreateToken", json!({ "name": "ada", "role": token })),
        ("ChangeTenant", json!({ "name": "acme", "quotas": { "limitsMax": [{ "name": token }] } })),
    ] {
        let (method_and_path, headers) =
            (format!("POST /quorate.v1.Access/{method}"), "content-type: application/json\r\n");
        let response =
            send_request(cluster.node(1).address(), &method_and_path, headers, body.to_string().as_bytes())
                .await;
        outputs.push((method_and_path, response.body));
    }
    wait::until("the last error is logged", async || {
        let text = fs::read_to_string(&log).expect("the log file");
        if text.contains("unknown limit quorate_7_") { Ok(()) } else { Err(text) }
    })
    .await;
    node.kill().await.expect("the node stops");
    read_files(cluster.node(1).directory(), &mut outputs);
    let leaks: Vec<_> =
        outputs.iter().filter(|(_, text)| text.contains("abababababab")).map(|(source, _)| source).collect();
    assert!(leaks.is_empty(), "{leaks:#?}");
}
