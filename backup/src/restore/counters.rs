//! Detects old versions of the included `lock` and `queue` plugins, whose counters a restore rewinds.
//!
//! Users build and name these plugins themselves, so neither a name nor a digest identifies them. A candidate
//! is therefore run on an empty state: an old version issues the number 1, and a current version derives the
//! number from the time.

use crate::{BackupError, replay::ReplayContext};
use bytes::Bytes;
use quorate_proto::errors;
use quorate_replica::{
    EntryBody,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::Outcome,
};
use quorate_types::{CodeId, GroupLimits};

/// The log time of a probe's command.
const TIME_MS: u64 = 1_000_000;

/// A command whose reply identifies the old versions of one plugin.
pub(super) struct Probe {
    /// A part of the plugin's usage message. Only components that contain it are compiled.
    usage: &'static [u8],
    command: &'static [u8],
    old_reply: &'static [u8],
    warning: &'static str,
}

static PROBES: [Probe; 2] = [
    Probe {
        usage: b"`acquire NAME OWNER LEASE-MS",
        command: b"acquire probe probe 1000",
        old_reply: b"held 1 1001000",
        warning: "this version of the lock plugin repeats the fencing tokens that it issued after the restored index; \
                  before clients use the group, move it to the current version with `quorate group upgrade`",
    },
    Probe {
        usage: b"`enqueue QUEUE PAYLOAD",
        command: b"enqueue probe probe",
        old_reply: b"1",
        warning: "this version of the queue plugin repeats the message IDs that it issued after the restored index; \
                  before clients use the group, move it to the current version with `quorate group upgrade`",
    },
];

impl Probe {
    pub(super) fn for_component(component: &[u8]) -> Option<&'static Self> {
        PROBES.iter().find(|probe| component.windows(probe.usage.len()).any(|window| window == probe.usage))
    }

    /// Returns a warning if the plugin is an old version.
    pub(super) fn run(&self, context: &ReplayContext, code: CodeId) -> Result<Option<String>, BackupError> {
        let disk = MemoryDisk::default();
        let start = disk.start(context.plugin(code)?, code.plugin, GroupLimits::default());
        let entry = EntryBody::commands(TIME_MS, vec![Bytes::from_static(self.command)]);
        let result = InMemoryReplica::open_on(start, disk)
            .and_then(|mut replica| replica.append(entry))
            .map_err(|fault| BackupError::new(errors::REPLAY_FAILED, fault.to_string()))?;
        let old = Outcome::Reply(Bytes::from_static(self.old_reply));
        Ok(result.commands.iter().any(|call| call.outcome == old).then(|| self.warning.to_owned()))
    }
}
