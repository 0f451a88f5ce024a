//! Golden tests of the outcomes, fuel, digests, ordinals, sessions, timers and snapshots after each entry of
//! a log. Replicas that run different versions of Quorate must agree on all of these, so the recorded files
//! must not change.

mod call_log;
mod log;

use super::harness::{Host, KINDS, limits, set_initial_limits, trap_kind};
use crate::{
    CheckpointResult, Command, EntryBody, EntryResult,
    interception::InterceptedPlugin,
    ports::{AppliedPoint, Call, GroupLimits, Outcome, Plugin},
    testing::{NativePlugin, Random},
};
use call_log::CallLog;
use log::plugins;
use quorate_types::MachineKind;
use sha2::{Digest, Sha256};
use std::{fmt::Write, sync::Arc};

/// The number of random logs. Each has `RANDOM_LOG_ENTRIES` entries.
const RANDOM_LOGS: u64 = 64;
const RANDOM_LOG_ENTRIES: u64 = 48;

fn tight_limits() -> GroupLimits {
    GroupLimits {
        timers_max: 8,
        entry_output_bytes_max: 30,
        sessions_max: 2,
        session_commands_max: 8,
        session_reply_bytes_max: 400,
        ..limits()
    }
}

/// A replica whose plugins record every call that they receive.
struct Recorder {
    host: Host,
    calls: CallLog,
}

impl Recorder {
    fn new(kind: MachineKind) -> Self {
        let (mut host, calls) = (Host::new(kind), CallLog::default());
        let plugin = |state_version| -> Arc<dyn Plugin> {
            let plugin = Arc::new(NativePlugin::with_state_version(kind, state_version));
            Arc::new(InterceptedPlugin { plugin, interceptor: calls.clone() })
        };
        for (digest, state_version) in plugins().into_iter().zip([0, 0, 1]) {
            host.disk.plugins.add(digest, plugin(state_version));
        }
        host.start.plugin = plugin(0);
        set_initial_limits(&mut host.start, tight_limits());
        host.reopen().expect("an empty disk opens");
        Self { host, calls }
    }

    /// Applies the next entry, and returns its formatted result.
    fn append(&mut self, body: EntryBody) -> String {
        let result = self.host.append(body);
        self.format_result(&result)
    }

    /// Crashes and reopens the replica, and returns the index and formatted result of each entry that it
    /// reapplies.
    fn restart(&mut self) -> Vec<(u64, String)> {
        self.host.disk.state.crash();
        self.host.reopen().expect("the replica reopens");
        let mut reapplied = Vec::new();
        while let Some(entry) = self.host.disk.history.entry(self.host.replica.applied().index + 1) {
            let result = self.host.replica.apply(&entry).expect("no fault");
            reapplied.push((entry.index, self.format_result(&result)));
        }
        reapplied
    }

    fn format_result(&self, result: &EntryResult) -> String {
        let applied = self.host.replica.applied();
        let mut text = format!("entry {} {}\n", result.index, applied.digest);
        for (ordinal, call) in result.commands.iter().enumerate() {
            writeln!(text, "  {ordinal} {}", call_text(call)).expect("writing to a String cannot fail");
        }
        for first in result.commands.iter().filter_map(|call| call.duplicate_of) {
            writeln!(text, "  repeats {}/{}/{}", first.index, first.ordinal, first.time_ms)
                .expect("writing to a String cannot fail");
        }
        text + &self.checkpoint_text(result.checkpoint.as_ref()) + &point_text(applied)
    }

    fn checkpoint_text(&self, checkpoint: Option<&CheckpointResult>) -> String {
        match checkpoint {
            None => String::new(),
            Some(CheckpointResult::InProgress { checkpoint }) => {
                format!("  checkpoint {checkpoint} is under way\n")
            }
            Some(CheckpointResult::Failed(failure)) => format!("  checkpoint failed: {failure}\n"),
            Some(CheckpointResult::Taken(info)) => {
                let content = self.host.disk.snapshots.content(info.header.point.index).expect("just taken");
                format!("  checkpoint of {} bytes {}\n", info.bytes, short_hash([content.as_ref()]))
            }
        }
    }
}

fn short_hash<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update(part.len().to_le_bytes());
        hash.update(part);
    }
    hash.finalize()[..8].iter().fold(String::new(), |text, byte| format!("{text}{byte:02x}"))
}

fn call_text(call: &Call) -> String {
    let outcome = match &call.outcome {
        Outcome::Reply(bytes) => format!("reply {:?}", String::from_utf8_lossy(bytes)),
        Outcome::Rejection(bytes) => format!("rejection {:?}", String::from_utf8_lossy(bytes)),
        Outcome::Trapped(_) => format!("trap {:?}", trap_kind(call)),
        Outcome::Frozen => "frozen".into(),
        Outcome::Message(receipt) => format!("{receipt:?}"),
        Outcome::Retention(answer) => format!("{answer:?}"),
        Outcome::Full => "full".into(),
        Outcome::Range(refusal) => format!("{refusal:?}"),
        Outcome::Session(answer) => format!("{answer:?}"),
    };
    let Call { fuel, events, timers, logs, .. } = call;
    format!("{outcome} fuel {fuel} events {} timers {timers:?} logs {}", events.len(), logs.len())
}

fn point_text(applied: &AppliedPoint) -> String {
    let timers: Vec<_> = applied.timers.iter().map(|(id, at_ms)| format!("{id}@{at_ms}")).collect();
    let rows = applied.tables.rows();
    let rows_hash = short_hash(rows.iter().flat_map(|(key, value)| [key.as_ref(), value.as_ref()]));
    let point = short_hash([applied.encode().as_slice()]);
    format!("  timers {} sessions {} {rows_hash} point {point}\n", timers.join(" "), rows.len())
}

/// Applies a log, and returns each entry's formatted result, including every call into an instance.
fn record(kind: MachineKind, log: &[EntryBody]) -> Vec<String> {
    let mut recorder = Recorder::new(kind);
    recorder.calls.take();
    log.iter()
        .map(|body| {
            let result_text = recorder.append(body.clone());
            format!("{result_text}  asked {}\n", recorder.calls.take().join(" "))
        })
        .collect()
}

/// For each prefix of the log, lists the calls that a memory machine's instance receives when it is rebuilt
/// after that prefix.
fn record_rebuilds(log: &[EntryBody]) -> String {
    let replay = |entries: usize| {
        let mut recorder = Recorder::new(MachineKind::Memory);
        for body in &log[..entries] {
            recorder.append(body.clone());
        }
        recorder.host.replica.release_instance();
        recorder.calls.take();
        recorder.append(EntryBody::commands(1_000_000, [Command::new("add z 1")]));
        let calls = recorder.calls.take().join(" ");
        format!("behind {entries}: {calls}\n")
    };
    (1..=log.len()).map(replay).collect()
}

#[test]
fn results_of_handwritten_log_match_golden_files() {
    let expected = [include_str!("memory.txt"), include_str!("store.txt")];
    for (kind, expected) in KINDS.into_iter().zip(expected) {
        assert_eq!(record(kind, &log::fixed()).concat(), expected, "{kind}");
    }
}

#[test]
fn plugin_calls_during_instance_rebuilds_match_golden_file() {
    assert_eq!(record_rebuilds(&log::fixed()), include_str!("replays.txt"));
}

#[test]
fn random_logs_match_golden_file() {
    let mut text = String::new();
    for seed in 0..RANDOM_LOGS {
        let log = log::generate(seed, RANDOM_LOG_ENTRIES);
        let [memory, store] = KINDS.map(|kind| short_hash([record(kind, &log).concat().as_bytes()]));
        writeln!(text, "{seed} {memory} {store}").expect("writing to a String cannot fail");
    }
    assert_eq!(text, include_str!("drawn.txt"));
}

fn without_calls(record: &[String]) -> Vec<String> {
    record
        .iter()
        .map(|result_text| result_text.split_inclusive("  asked ").next().unwrap_or_default().to_owned())
        .collect()
}

#[test]
fn restart_or_hibernation_after_any_entry_gives_same_results() {
    for kind in KINDS {
        let log = log::fixed();
        let expected = without_calls(&record(kind, &log));
        for restart_position in 1..log.len() {
            let mut recorder = Recorder::new(kind);
            for (position, body) in log.iter().enumerate() {
                assert_result_matches(
                    &expected,
                    position,
                    &recorder.append(body.clone()),
                    &format!("{kind}, restart after {restart_position}"),
                );
                if position == restart_position {
                    for (index, reapplied) in recorder.restart() {
                        let position = usize::try_from(index - 2).expect("small");
                        assert_result_matches(
                            &expected,
                            position,
                            &reapplied,
                            &format!("{kind}, again behind {restart_position}"),
                        );
                    }
                } else if position > restart_position && (position + restart_position).is_multiple_of(3) {
                    recorder.host.replica.release_instance();
                }
            }
        }
    }
}

#[test]
fn random_restarts_and_hibernation_give_same_results() {
    for (kind, seed) in KINDS.into_iter().flat_map(|kind| (0..RANDOM_LOGS).map(move |seed| (kind, seed))) {
        let log = log::generate(seed, RANDOM_LOG_ENTRIES);
        let expected = without_calls(&record(kind, &log));
        let mut random = Random::new(seed);
        let mut recorder = Recorder::new(kind);
        for (position, body) in log.iter().enumerate() {
            assert_result_matches(
                &expected,
                position,
                &recorder.append(body.clone()),
                &format!("{kind}, seed {seed}"),
            );
            match random.below(8) {
                0 => {
                    for (index, reapplied) in recorder.restart() {
                        let position = usize::try_from(index - 2).expect("small");
                        assert_result_matches(
                            &expected,
                            position,
                            &reapplied,
                            &format!("{kind}, seed {seed}, reapplied"),
                        );
                    }
                }
                1 => recorder.host.replica.release_instance(),
                2 => recorder.host.disk.state.flush(),
                _ => {}
            }
        }
    }
}

#[track_caller]
fn assert_result_matches(expected: &[String], position: usize, result_text: &str, context: &str) {
    assert_eq!(format!("{result_text}  asked "), expected[position], "{context}");
}
