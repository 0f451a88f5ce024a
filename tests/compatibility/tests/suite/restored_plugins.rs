//! Restoring groups that run the plugins of earlier releases.

use crate::data::{Expected, Release, ReleasedCluster};
use quorate_end_to_end::{component, wait};
use std::time::Duration;

#[tokio::test]
async fn restore_warns_that_old_plugins_repeat_fencing_tokens_and_plugin_upgrade_fixes_it() {
    if Release::V0_2.skip_if_foreign() {
        return;
    }
    for release in [Release::V0_1, Release::V0_2] {
        let mut released = ReleasedCluster::unpack(release).await;
        released.start("one", Expected::load(release, "one").time_ms_after(Duration::from_secs(60))).await;
        let run = |arguments: &[&str]| {
            let output = released.quorate(arguments);
            assert_eq!(output.code, 0, "{release:?}: {arguments:?}: {output:?}");
            output
        };
        let acquire = || -> u64 {
            let held = run(&["submit", "demo/locks", "acquire new ada 60000"]).stdout;
            held.split(' ').nth(1).and_then(|token| token.parse().ok()).expect("a token")
        };
        wait::until("the upgrade is finalized", async || {
            let output = released.quorate(&["cluster", "finalize"]);
            if output.code == 0 { Ok(()) } else { Err(output.stderr) }
        })
        .await;

        run(&["backup", "create", "archive", "--no-encryption", "demo/locks"]);
        let lost = acquire();
        let restored = run(&["backup", "restore", "archive", "--no-encryption", "demo/locks", "--replace"]);
        assert!(restored.stderr.contains("repeats the fencing tokens"), "{restored:?}");
        let forked = run(&["group", "fork", "demo/queue", "demo/copy"]);
        assert!(forked.stderr.contains("repeats the message IDs"), "{forked:?}");

        run(&["plugin", "upload", "demo/lock@2", &component("lock").to_string_lossy()]);
        run(&["group", "upgrade", "demo/locks", "demo/lock@2", "--timeout", "120s"]);
        assert!(acquire() > lost);
    }
}
