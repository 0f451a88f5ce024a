//! An archive of format 1 stays readable. `backups/record.sh` shows the history that it holds.

use quorate_end_to_end::{Cluster, Settings, quorate_in};
use serde_json::Value;
use std::path::Path;

const ARCHIVE: &str = "archive --key test-only.key";
const LAST_FENCING_TOKEN: u64 = 1_798_431_868_373_000;

/// Runs a `quorate` command in the directory that holds the archive, and returns its output.
#[track_caller]
fn run(cluster: &Cluster, line: &str) -> String {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("backups/format-1");
    let output =
        quorate_in(&directory, &cluster.addresses().join(","), &line.split(' ').collect::<Vec<_>>(), "");
    assert_eq!(output.code, 0, "quorate {line}\n{}{}", output.stdout, output.stderr);
    output.stdout.trim().to_owned()
}

fn owners(locks: &str) -> Vec<&str> {
    locks.lines().filter_map(|line| line.split(' ').nth(1)).collect()
}

#[tokio::test]
async fn a_format_1_archive_verifies_replays_and_restores() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    let backup = |command: &str| -> Value {
        serde_json::from_str(&run(&cluster, &format!("backup {command} {ARCHIVE} --output json"))).unwrap()
    };

    let recorded: Value = serde_json::from_str(include_str!("../../backups/format-1/list.json")).unwrap();
    let listed = backup("list");
    for field in ["/groups/0/ranges", "/groups/1/ranges", "/catalogs/0/times_ms", "/runs/0/archived_until_ms"]
    {
        assert_eq!(listed.pointer(field).unwrap(), recorded.pointer(field).unwrap(), "{field}");
    }
    assert!(backup("verify --replay")["matched_digests"].as_u64() >= Some(2));

    let replay = |arguments: &str| run(&cluster, &format!("replay {ARCHIVE} {arguments}"));
    let [counter, lock] = [0, 1].map(|group| &recorded["groups"][group]["bases"][0]);
    assert_eq!(replay(&format!("acme/counter --query get --index {}", counter["index"])), "1");
    assert_eq!(replay(&format!("acme/counter --query get --index {}", counter["end_index"])), "21");
    assert_eq!(
        owners(&replay(&format!("acme/lock --query list --index {}", lock["index"]))),
        ["alice", "bob"]
    );
    assert_eq!(owners(&replay("acme/lock --query list")), ["alice", "carol"]);

    let restored = backup("restore --cluster");
    let overdue =
        restored["groups"].as_array().unwrap().iter().filter_map(|group| group["overdue_timers"].as_u64());
    assert!(overdue.sum::<u64>() > 0, "{restored}");
    assert_eq!(run(&cluster, "query acme/counter get"), "321");
    let acquired = cluster.quorate(&["submit", "acme/lock", "acquire door dave 60000"]);
    let token = acquired.stdout.split(' ').nth(1).and_then(|token| token.parse::<u64>().ok());
    assert!(token > Some(LAST_FENCING_TOKEN), "{acquired:?}");
}
