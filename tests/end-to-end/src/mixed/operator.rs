//! Performs the operator's random actions. All except those that replace a group's state run under load.

use super::{
    Coverage, INITIAL_NODES, MixedRun, NODES,
    model::Model,
    transfers::{PLAIN_BANK, SHARDED_BANK},
    workload::{CONSUMER, KEYS, MOVING_GROUP, Plugin, TrackedGroup, now_ms},
};
use crate::wait;
use fastrand::Rng;
use quorate_proto::reason;
use quorate_types::GroupLimits;
use std::time::Duration;
use tokio::time::sleep;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Upgrade,
    Rollback,
    Reconfigure,
    MoveToDisk,
    Resize,
    Split,
    Merge,
    Drain,
    AddNode,
    Pause,
    Undelete,
    Recreate,
    Fork,
    Restore,
    Replace,
    Resume,
    Audit,
}

use Action::{
    AddNode, Audit, Drain, Fork, Merge, MoveToDisk, Pause, Reconfigure, Recreate, Replace, Resize, Restore,
    Resume, Rollback, Split, Undelete, Upgrade,
};

/// Actions are drawn from this deck without replacement, so that even a short run has many kinds.
const DECK: [Action; 23] = [
    Upgrade,
    Rollback,
    Reconfigure,
    MoveToDisk,
    MoveToDisk,
    Resize,
    Split,
    Split,
    Merge,
    Merge,
    Drain,
    AddNode,
    Pause,
    Undelete,
    Recreate,
    Fork,
    Restore,
    Restore,
    Replace,
    Replace,
    Resume,
    Resume,
    Audit,
];
/// The error reasons returned when an earlier attempt has already started the change.
pub(super) const IN_PROGRESS_REASONS: [&str; 2] = [reason::CHANGE_IN_PROGRESS, reason::UPGRADE_UNDER_WAY];

impl MixedRun {
    pub(super) async fn operate(&self, mut random: Rng, duration: Duration, coverage: Coverage) {
        let (mut deck, mut required) = (Vec::new(), Vec::new());
        if coverage == Coverage::Everything {
            required.extend(DECK);
        }
        while self.started_at.elapsed() < duration || !required.is_empty() {
            if deck.is_empty() {
                deck.extend(DECK);
                random.shuffle(&mut deck);
            }
            let Some(action) = deck.pop() else { break };
            required.retain(|other| *other != action);
            let is_suitable = |tracked: &&TrackedGroup| match action {
                Split | Merge => tracked.plugin != Plugin::Counter,
                MoveToDisk => tracked.name == MOVING_GROUP,
                _ => true,
            };
            let candidates: Vec<_> = self.tracked_groups.iter().filter(is_suitable).collect();
            let tracked = candidates[random.usize(..candidates.len())];
            // Each action gets its own generator, because its number of draws depends on timing and must not
            // affect later actions.
            let random = &mut random.fork();
            self.record(
                &format!("{action:?}"),
                if [Drain, AddNode].contains(&action) { "" } else { tracked.name },
            );
            Box::pin(self.act(action, tracked, random)).await;
            Box::pin(self.act_on_banks(action, random)).await;
            sleep(Duration::from_millis(random.u64(..500))).await;
        }
    }

    async fn act(&self, action: Action, tracked: &TrackedGroup, random: &mut Rng) {
        let (admin, name) = (&self.admin, tracked.name);
        match action {
            Upgrade => {
                let plugin = format!("test/{}@{}", tracked.plugin.name(), random.u8(1..=2));
                admin.retry(&format!("group upgrade {name} {plugin}"), &IN_PROGRESS_REASONS, &[]).await;
                self.await_described(name, "/plugin", plugin.into()).await;
            }
            Rollback => self.roll_back(tracked).await,
            Reconfigure => {
                self.set_limit(name, "fuel_per_command", random.u64(100_000_000..300_000_000)).await;
            }
            MoveToDisk => self.move_to_disk(tracked, random).await,
            Resize => self.resize(name, random.usize(3..=4)).await,
            Split => {
                tracked.first_split_ms.update(|first_ms| first_ms.or(Some(now_ms())));
                self.reshard(name, true, random).await;
            }
            Merge => self.reshard(name, false, random).await,
            Drain => self.drain(random).await,
            AddNode => self.add_node().await,
            Pause => self.pause(name, random).await,
            Undelete => {
                let _exclusive = self.quiesce(tracked).await;
                self.delete(name, "").await;
                // An attempt with an unknown outcome may have succeeded.
                admin
                    .retry(
                        &format!("group undelete {name}"),
                        &[],
                        &[reason::NAME_TAKEN, reason::GROUP_NOT_FOUND],
                    )
                    .await;
                self.await_described(name, "/id", tracked.identity.get().0.into()).await;
            }
            Recreate => {
                self.audit(tracked).await;
                let _exclusive = self.quiesce(tracked).await;
                self.delete(name, if random.bool() { "--purge" } else { "" }).await;
                self.create(tracked).await;
            }
            Fork => self.fork(tracked).await,
            Restore => self.restore_copy(tracked, random).await,
            Replace => self.restore_in_place(tracked, random).await,
            Resume => self.check_cursors(tracked).await,
            Audit => self.audit(tracked).await,
        }
    }

    /// Repeats an action on the banks, if it is one across which messages must run exactly once.
    async fn act_on_banks(&self, action: Action, random: &mut Rng) {
        match action {
            Upgrade => {
                let line = format!("group upgrade {SHARDED_BANK} test/bank@{}", random.u8(1..=2));
                self.admin.retry(&line, &IN_PROGRESS_REASONS, &[]).await;
            }
            Split | Merge => self.reshard(SHARDED_BANK, action == Split, random).await,
            Pause => self.pause(PLAIN_BANK, random).await,
            Audit => self.audit_banks().await,
            _ => {}
        }
    }

    async fn pause(&self, name: &str, random: &mut Rng) {
        self.admin.ok(&format!("group pause {name}")).await;
        sleep(Duration::from_millis(random.u64(..1_500))).await;
        self.admin.ok(&format!("group resume {name}")).await;
    }

    /// Creates the tracked group and its consumer, with an empty model.
    pub(super) async fn create(&self, tracked: &TrackedGroup) {
        let TrackedGroup { name, plugin, options, .. } = tracked;
        let line = format!("group create {name} --plugin test/{}@1 {options}", plugin.name());
        let created = self.admin.ok(&format!("{line} --limit event_retention_ms=3600000")).await;
        self.admin.ok(&format!("consumer create {name} {CONSUMER}")).await;
        tracked.set_identity(&created);
        tracked.model.replace(Model::new(tracked.keys));
    }

    pub(super) async fn delete(&self, name: &str, options: &str) {
        self.admin.retry(&format!("group delete {name} {options}"), &[], &[reason::GROUP_NOT_FOUND]).await;
    }

    async fn await_described(&self, name: &str, pointer: &str, expected: serde_json::Value) {
        wait::until(&format!("{name} has {expected} at {pointer}"), async || {
            let described =
                self.admin.run(&format!("group describe {name}")).await.map_err(|error| error.to_string())?;
            if described.pointer(pointer) == Some(&expected) { Ok(()) } else { Err(described.to_string()) }
        })
        .await;
    }

    async fn set_limit(&self, name: &str, limit: &str, value: u64) {
        self.admin
            .retry(&format!("group set {name} --limit {limit}={value}"), &IN_PROGRESS_REASONS, &[])
            .await;
        self.await_described(name, &format!("/limits/{limit}"), value.into()).await;
    }

    /// Raises a limit above what fits into memory. Sometimes lowers it again, which leaves the events and keys on
    /// disk. The group is back in memory after it is re-created, or restored to an earlier time.
    async fn move_to_disk(&self, tracked: &TrackedGroup, random: &mut Rng) {
        let limits = GroupLimits::IN_MEMORY_MAX;
        let (limit, in_memory_max) = limits[random.usize(..limits.len())];
        self.set_limit(tracked.name, limit, in_memory_max + 1).await;
        if random.bool() {
            self.set_limit(tracked.name, limit, in_memory_max).await;
        }
        self.check_cursors(tracked).await;
    }

    async fn roll_back(&self, tracked: &TrackedGroup) {
        let name = tracked.name;
        // Only a first attempt has a known target, because each success goes back one more version.
        let before = self.admin.ok(&format!("group describe {name}")).await["plugin"].take();
        let line = format!("group rollback {name}");
        if self.admin.run(&line).await.is_ok() {
            let other = if before.as_str().is_some_and(|plugin| plugin.ends_with("@1")) { 2 } else { 1 };
            self.await_described(name, "/plugin", format!("test/{}@{other}", tracked.plugin.name()).into())
                .await;
        } else {
            self.admin.retry(&line, &IN_PROGRESS_REASONS, &[reason::NOTHING_TO_ROLL_BACK]).await;
        }
    }

    /// Changes the replica count. Waits only for the first range, so that the next action often overlaps the
    /// changes of the other ranges.
    async fn resize(&self, name: &str, replicas: usize) {
        let described = self.admin.ok(&format!("group describe {name}")).await;
        self.admin.ok(&format!("group placement {name} --replicas {replicas}")).await;
        let (command, pointer) = if described["sharding"].is_null() {
            ("describe", "/members")
        } else {
            ("ranges", "/ranges/0/nodes")
        };
        wait::until(&format!("{name} has {replicas} replicas"), async || {
            let report = self.admin.ok(&format!("group {command} {name}")).await;
            let count = report.pointer(pointer).and_then(|nodes| nodes.as_array()).map(Vec::len);
            if count == Some(replicas) { Ok(()) } else { Err(report.to_string()) }
        })
        .await;
    }

    async fn reshard(&self, name: &str, is_split: bool, random: &mut Rng) {
        // The placement driver splits and merges too, so the range may be busy, or its bounds may have
        // changed.
        let refusals = [reason::RESHARDING_REFUSED, reason::RESHARDING_IN_PROGRESS, reason::GROUP_NOT_FOUND];
        self.admin.retry(&format!("group shard {name}"), &IN_PROGRESS_REASONS, &[]).await;
        let key = KEYS[random.usize(..KEYS.len())];
        let line = if is_split {
            format!("group split {name} --at {key}")
        } else {
            let listed = self.admin.ok(&format!("group ranges {name}")).await;
            let ranges = listed["ranges"].as_array().expect("a list").iter();
            let mut lower: Vec<_> = ranges.filter(|range| !range["bounds"].is_null()).collect();
            lower.pop();
            let Some(range) = random.choice(lower) else { return };
            format!("group merge {}", range["name"].as_str().expect("a name"))
        };
        // With `--no-wait`, the next action often overlaps the resharding.
        let wait = if random.bool() { "--no-wait" } else { "" };
        if self.admin.retry(&format!("{line} {wait}"), &[], &refusals).await.is_some() {
            self.record("resharded", &line);
        }
    }

    /// Drains a node, and then returns it to service.
    async fn drain(&self, random: &mut Rng) {
        let node = random.choice(self.members.borrow().iter().copied()).expect("the cluster has nodes");
        // A group with a replica on every node has nowhere to move it, so the drain need not finish.
        let is_empty = self.admin.run(&format!("node drain {node} --wait 10s")).await.is_ok();
        self.record(if is_empty { "drained" } else { "drained partly" }, &format!("node {node}"));
        self.admin.ok(&format!("node activate {node}")).await;
    }

    async fn add_node(&self) {
        let Some(node) = (INITIAL_NODES..=NODES).find(|node| !self.members.borrow().contains(node)) else {
            return;
        };
        self.cluster.borrow_mut().node_mut(node).start();
        self.admin
            .retry(&format!("node wait {node}"), &[reason::NODE_NOT_READY, reason::NODE_NOT_FOUND], &[])
            .await;
        self.members.borrow_mut().insert(node);
    }
}
