//! Provides a concise test interface to a single-replica group.

use super::{TestPlugin, plugin};
use bytes::Bytes;
use quorate_replica::CheckpointResult;
use quorate_replica::ports::{AppliedPoint, Call, Callback, GroupLimits, LifecycleEvent, Outcome, Trap};
use quorate_script::ScriptReplica;

/// A [`ScriptReplica`] that panics on host faults.
pub(crate) struct TestReplica(ScriptReplica);

impl TestReplica {
    pub(crate) fn start(directory: &str) -> Self {
        Self::start_with(directory, GroupLimits::default())
    }

    pub(crate) fn start_with(directory: &str, limits: GroupLimits) -> Self {
        let TestPlugin { compiled, checked, .. } = plugin(directory);
        Self(ScriptReplica::new(compiled, checked.digest, limits).unwrap())
    }

    /// Applies the commands as one entry.
    pub(crate) fn apply_entry<Command: Into<Bytes>>(
        &mut self,
        commands: impl IntoIterator<Item = Command>,
    ) -> Vec<Call> {
        self.0.apply_entry(commands.into_iter().map(Into::into).collect()).unwrap()
    }

    pub(crate) fn apply(&mut self, command: impl Into<Bytes>) -> Call {
        self.apply_entry([command.into()]).remove(0)
    }

    /// Advances log time, and fires the timers that are then due.
    pub(crate) fn advance_time(&mut self, milliseconds: u64) -> Vec<Call> {
        self.0.advance_time(milliseconds).unwrap()
    }

    pub(crate) fn query(&mut self, request: impl Into<Bytes>) -> Call {
        self.0.query(&request.into()).unwrap()
    }

    pub(crate) fn run_callback(&mut self, event: &LifecycleEvent) -> Callback {
        self.0.run_callback(event).unwrap()
    }

    pub(crate) fn checkpoint(&mut self) -> CheckpointResult {
        self.0.checkpoint().unwrap().expect("a memory machine has checkpoints")
    }

    pub(crate) fn applied(&self) -> &AppliedPoint {
        self.0.replica().applied()
    }

    /// Returns the snapshot that the latest checkpoint wrote.
    pub(crate) fn saved_state(&self) -> Bytes {
        self.0.saved_state().expect("a checkpoint was taken")
    }

    /// Restarts the replica, and asserts that replay reaches the same state.
    pub(crate) fn restart(mut self) -> Self {
        assert!(self.0.restart().unwrap(), "replay reaches the same state");
        self
    }
}

#[track_caller]
pub(crate) fn reply(call: &Call) -> &str {
    match &call.outcome {
        Outcome::Reply(reply) => str::from_utf8(reply).unwrap(),
        other => panic!("expected a reply, found {other:?}"),
    }
}

#[track_caller]
pub(crate) fn rejection(call: &Call) -> &str {
    match &call.outcome {
        Outcome::Rejection(rejection) => str::from_utf8(rejection).unwrap(),
        other => panic!("expected a rejection, found {other:?}"),
    }
}

#[track_caller]
pub(crate) fn trap(call: &Call) -> &Trap {
    match &call.outcome {
        Outcome::Trapped(trap) => trap,
        other => panic!("expected a trap, found {other:?}"),
    }
}
