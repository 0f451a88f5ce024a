//! Tests of `quorate dev`, started as the test fixtures of the client libraries start it.

use quorate_end_to_end::{binary, plain_http, wait};
use serde_json::Value;
use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
};

#[tokio::test]
async fn dev_reports_port_when_ready_and_stops_on_eof() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    // The second run finds a data directory that records another port.
    for _ in 0..2 {
        let mut command = Command::new(binary());
        command.args(["dev", "--listen", "127.0.0.1:0", "--output", "json", "--stop-with-input"]);
        command
            .args(["--allow-origin", "http://localhost:5173", "--folder"])
            .arg(directory.path().join("data"));
        let mut dev = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("started");
        let mut line = String::new();
        BufReader::new(dev.stdout.take().expect("piped")).read_line(&mut line).expect("a line");
        let report: Value = line.parse().expect("JSON");
        let address = report["address"].as_str().expect("an address");
        wait::until("the node lists its address", async || {
            let headers = "Origin: http://localhost:5173\r\nContent-Type: application/json\r\n";
            let nodes =
                plain_http::send_request(address, "POST /quorate.v1.Nodes/List", headers, b"{}").await;
            assert_eq!(nodes.status, 200, "{nodes:?}");
            assert_eq!(nodes.header("access-control-allow-origin"), Some("http://localhost:5173"));
            if nodes.body.contains(address) { Ok(()) } else { Err(nodes.body) }
        })
        .await;
        drop(dev.stdin.take());
        assert!(dev.wait().expect("a child").success());
    }
}
