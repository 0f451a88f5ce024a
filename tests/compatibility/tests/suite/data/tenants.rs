//! The tenant, tokens and paused group in the data directories of 0.2.0 and later.

use super::ReleasedCluster;
use quorate_end_to_end::wait;

/// Commands, each with the error reason that it must fail with, or `None` if it must succeed. `TOKENS` stands
/// for the directory with the tokens.
const COMMANDS: [(&str, Option<&str>); 7] = [
    ("query acme/kv --token-file TOKENS/read.token", None),
    ("submit acme/kv --token-file TOKENS/read.token", Some("PERMISSION_DENIED")),
    ("query demo/kv --token-file TOKENS/read.token", Some("PERMISSION_DENIED")),
    ("submit acme/kv --token-file TOKENS/write.token", None),
    ("query acme/kv --token-file TOKENS/publish.token", Some("TOKEN_INVALID")),
    ("submit demo/paused", Some("PAUSED")),
    ("group create acme/second --plugin acme/kv@1", Some("QUOTA_EXCEEDED")),
];

/// Checks that the roles, the revocation, the pause and the quota are still enforced.
pub(super) async fn assert_restrictions(released: &ReleasedCluster, cluster: &str) {
    for (command, refusal) in COMMANDS {
        let line = command.replace("TOKENS", &format!("{cluster}/n1"));
        let mut arguments: Vec<&str> = line.split(' ').collect();
        match arguments[0] {
            "query" => arguments.push("get owner"),
            "submit" => arguments.push("put written again"),
            _ => {}
        }
        // The command is retried while a replica is still compiling its plugin.
        wait::until(&format!("`{line}` ends with {refusal:?}"), || async {
            let output = released.quorate(&arguments);
            assert!(refusal.is_none() || output.code != 0, "`{line}` was not refused");
            let is_expected = refusal.map_or(output.code == 0, |reason| output.stderr.contains(reason));
            if is_expected { Ok(()) } else { Err(format!("{output:?}")) }
        })
        .await;
    }
}
