//! Follows a store machine of 0.3.0 until its retained events and idempotency keys are on disk.

use super::Upgrade;
use crate::retained::{self, Backlog};
use quorate_end_to_end::{binary, run_in};
use std::path::Path;

const GROUP: &str = "test/retained";
const CREATE: &str = "group create test/retained --plugin test/kv@1 --limit event_retention_ms=86400000";
/// Replies with another number each time that it is applied.
const KEYED_COMMAND: [&str; 6] =
    ["submit", GROUP, "allocate ids 1", "--idempotency-key", "first", "--timeout=2min"];

/// What the previous release answered about the group.
pub(super) struct RetainingGroup {
    first_reply: String,
    backlog: Backlog,
}

impl RetainingGroup {
    /// Creates the group with events, a consumer and an idempotency key, while all nodes run `previous`.
    pub(super) fn create(upgrade: &Upgrade, previous: &Path) -> Self {
        let run = |line: &str| {
            upgrade.run_program(previous, &line.split(' ').chain(["--timeout=2min"]).collect::<Vec<_>>());
        };
        run(CREATE);
        run("consumer create test/retained billing");
        let first_reply = upgrade.run_program(previous, &KEYED_COMMAND);
        for command in ["put a 1", "put b 2", "put c 3", "put d 4"] {
            upgrade.run_program(previous, &["submit", GROUP, command, "--once", "--timeout=2min"]);
        }
        run("watch test/retained --consumer billing --ack --count 1 --for 2min");
        let (directory, servers) = (upgrade.cluster.directory(), upgrade.cluster.addresses().join(","));
        let backlog = Backlog::read(&|arguments| run_in(previous, directory, &servers, arguments, ""), GROUP);
        Self { first_reply, backlog }
    }

    /// Checks that nothing gets the higher limits while the cluster can still be rolled back.
    pub(super) fn check_unfinalized(&self, upgrade: &Upgrade) {
        retained::assert_raising_is_refused(&|arguments| upgrade.cluster.quorate(arguments), GROUP);
        let create = "group create test/unfinalized --plugin test/kv@1 --timeout 2min";
        for sharding in ["", " --hashed 2"] {
            let line = format!("{create}{sharding} --limit idempotency_keys_max=1000001");
            upgrade.assert_refused(&line, "NOT_FINALIZED");
        }
        assert_eq!(upgrade.json(create)["limits"]["idempotency_keys_max"], 100_000);
        self.check(upgrade);
    }

    /// Raises the limits in the finalized cluster.
    pub(super) fn move_to_disk(&self, upgrade: &Upgrade) {
        // The defaults have changed, but a repeated creation still succeeds.
        upgrade.run(&format!("{CREATE} --timeout 2min"));
        let created = upgrade.json("group create test/finalized --plugin test/kv@1 --timeout 2min");
        assert_eq!(created["limits"]["idempotency_keys_max"], 400_000_000);
        retained::raise_limits(&|arguments| upgrade.cluster.quorate(arguments), GROUP);
        self.check(upgrade);
    }

    /// Checks that the key returns its first outcome, and that the consumer and the old cursors are intact.
    pub(super) fn check(&self, upgrade: &Upgrade) {
        assert_eq!(upgrade.run_program(&binary(), &KEYED_COMMAND), self.first_reply);
        self.backlog.assert_unchanged(&|arguments| upgrade.cluster.quorate(arguments));
    }
}
