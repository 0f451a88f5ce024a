//! Tests a cluster that was upgraded from 0.2.0 to a later release, but has not finalized that upgrade.

use super::{Expected, Release, ReleasedCluster, assert_answers, assert_finalizes};
use quorate_end_to_end::binary;
use std::time::Duration;

#[tokio::test]
async fn cluster_with_unfinalized_upgrade_can_upgrade_again_roll_back_and_finalize_both_together() {
    assert_upgrades_through(Release::PREVIOUS).await;
}

#[tokio::test]
#[ignore = "run by `cargo xtask test --released`"]
async fn cluster_with_unfinalized_upgrade_to_0_3_can_upgrade_again_roll_back_and_finalize_both_together() {
    assert_upgrades_through(Release::V0_3).await;
}

async fn assert_upgrades_through(release: Release) {
    if Release::V0_2.skip_if_foreign() {
        return;
    }
    let Some(previous) = release.built_file("quorate") else { return };
    let expected = Expected::load(Release::V0_2, "three");
    let mut released = ReleasedCluster::unpack(Release::V0_2).await;
    let phases = [previous.clone(), binary(), previous, binary()];
    for (phase, binary) in (0..).zip(phases) {
        released.stop_all_but_first(0);
        released.binary = binary;
        released.start("three", expected.time_ms_after(Duration::from_secs(120 * phase))).await;
        assert_answers(&released, &expected).await;
        // Each release reads the snapshot and the later log entry that the other has written.
        let run = |arguments: &[&str]| {
            released.quorate(&[arguments, &["--output=json", "--timeout=2min"]].concat()).json()
        };
        run(&["group", "snapshot", "demo/unused"]);
        run(&["submit", "demo/unused", "allocate phases 1", "--once"]);
        assert_eq!(run(&["query", "demo/unused", "sequence phases"])["reply"], (phase + 1).to_string());
        assert_eq!(run(&["cluster", "version"])["level"], 8);
    }
    assert_finalizes(&released, Release::V0_2).await;
    assert_answers(&released, &expected).await;
}
