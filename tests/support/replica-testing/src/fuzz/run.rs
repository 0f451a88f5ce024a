//! Generates a random log, and drives three replicas through it with random actions.

use super::{
    Fuzz, FuzzReport,
    reference::Reference,
    replica::{FuzzedReplica, configuration},
};
use bytes::Bytes;
use quorate_replica::{CommittedEntry, EntryBody, ReplicaFault, determinism::Random, ports::LifecycleEvent};
use quorate_types::ReplicaId;
use std::collections::BTreeMap;

const REPLICAS: u64 = 3;
/// A bound that detects a stuck run. It is far above the steps that a normal run needs per entry.
const STEPS_PER_ENTRY_MAX: u64 = 100;
const COMMANDS_PER_ENTRY_MAX: u64 = 7;
const MILLISECONDS_PER_ENTRY_MAX: u64 = 40;

/// The state of one fuzz run: three replicas and their shared log.
pub(super) struct Run<'a> {
    fuzz: &'a Fuzz,
    replicas: Vec<FuzzedReplica>,
    log: Vec<CommittedEntry>,
    reference: Reference,
    random: Random,
    actions: BTreeMap<&'static str, u64>,
}

fn describe_fault(replica_index: usize) -> impl Fn(ReplicaFault) -> String {
    move |fault| format!("replica {replica_index}: {fault}")
}

impl<'a> Run<'a> {
    pub(super) fn new(fuzz: &'a Fuzz, seed: u64) -> Result<Self, String> {
        let mut random = Random::new(seed);
        let log = random_log(fuzz, &mut random);
        let replicas = (0..REPLICAS).map(|number| FuzzedReplica::open(fuzz, number, REPLICAS));
        let replicas = replicas.collect::<Result<_, _>>().map_err(|fault| fault.to_string())?;
        Ok(Self { fuzz, replicas, log, reference: Reference::default(), random, actions: BTreeMap::new() })
    }

    pub(super) fn run(mut self, misplace_queries: bool) -> Result<FuzzReport, String> {
        let mut steps = 0;
        while self.replicas.iter().any(|replica| replica.memory.index() < self.fuzz.entries + 1) {
            steps += 1;
            if steps > STEPS_PER_ENTRY_MAX * self.fuzz.entries {
                return Err("the replicas make no progress".into());
            }
            let replica_index = self.random.below_usize(self.replicas.len());
            let action = self.step(replica_index, misplace_queries)?;
            *self.actions.entry(action).or_default() += 1;
        }
        self.compare_states()?;
        Ok(FuzzReport { results: self.reference.into_results(), actions: self.actions })
    }

    /// Performs a random action on a replica, and returns the name of the action.
    fn step(&mut self, replica_index: usize, misplace_queries: bool) -> Result<&'static str, String> {
        let action = self.random.below(40);
        let Some(replica) = self.replicas.get_mut(replica_index) else { return Ok("nothing") };
        Ok(match action {
            0 => {
                self.restart(replica_index)?;
                "restart"
            }
            1 => {
                replica.memory.disk.state.crash();
                self.restart(replica_index)?;
                "lose commits"
            }
            2 => {
                replica.memory.disk.state.flush();
                "flush"
            }
            3 => {
                replica.memory.drop_instances();
                "evict"
            }
            4 => {
                if replica.take_snapshot().map_err(describe_fault(replica_index))? {
                    "take a snapshot"
                } else {
                    "find no snapshot to take"
                }
            }
            5 => self.install_snapshot(replica_index)?,
            6..=12 => {
                let draw = if misplace_queries { self.fuzz.harmless_query } else { self.fuzz.query };
                let query = draw(&mut self.random);
                if misplace_queries {
                    replica.misplaced.set(Some(query));
                } else {
                    replica.memory.query(&query).map_err(describe_fault(replica_index))?;
                }
                "query"
            }
            13 | 14 => {
                let event = random_event(&mut self.random);
                replica.memory.run_callback(&event).map_err(describe_fault(replica_index))?;
                "call back"
            }
            15 => {
                replica.memory.observer = replica.memory.replica.observer();
                "evict an observer"
            }
            16..=18 => {
                replica.background.step(&mut replica.memory.replica).map_err(describe_fault(replica_index))?
            }
            _ => {
                self.apply(replica_index)?;
                "apply"
            }
        })
    }

    /// Reopens a replica, and replays a random number of the entries that it had applied before.
    fn restart(&mut self, replica_index: usize) -> Result<(), String> {
        let replay_limit = self.random.below(2 * self.fuzz.entries);
        let Some(replica) = self.replicas.get_mut(replica_index) else { return Ok(()) };
        let before = replica.memory.index();
        // A pending query should only run before a command's first execution, not during a replay.
        replica.misplaced.set(None);
        replica.memory.reopen().map_err(describe_fault(replica_index))?;
        for _ in 0..replay_limit {
            if self.replicas.get(replica_index).is_none_or(|replica| replica.memory.index() >= before) {
                break;
            }
            self.apply(replica_index)?;
        }
        Ok(())
    }

    fn apply(&mut self, replica_index: usize) -> Result<(), String> {
        let Some(replica) = self.replicas.get_mut(replica_index) else { return Ok(()) };
        // The first entry of a group has index 2.
        let offset = usize::try_from(replica.memory.index().saturating_sub(1)).unwrap_or(usize::MAX);
        let Some(entry) = self.log.get(offset) else { return Ok(()) };
        let result = replica.apply(entry).map_err(describe_fault(replica_index))?;
        self.reference.check(replica_index, &result, replica.memory.replica.applied())
    }

    fn install_snapshot(&mut self, replica_index: usize) -> Result<&'static str, String> {
        let from = self.random.below_usize(self.replicas.len());
        let source_snapshots = self.replicas.get(from).map(|replica| replica.memory.disk.snapshots.clone());
        let (Some(source_snapshots), Some(replica)) =
            (source_snapshots, self.replicas.get_mut(replica_index))
        else {
            return Ok("nothing");
        };
        let Some(index) =
            replica.memory.install_newest(&source_snapshots).map_err(describe_fault(replica_index))?
        else {
            return Ok("find no snapshot to install");
        };
        match self.reference.point(index) {
            Some(point) if point != replica.memory.replica.applied() => {
                Err(format!("replica {replica_index} installed a different state at entry {index}"))
            }
            _ => Ok("install a snapshot"),
        }
    }

    /// Checks that all replicas have the same `AppliedPoint`, the same store, and the same replies to the
    /// final queries.
    fn compare_states(&mut self) -> Result<(), String> {
        let mut states = Vec::new();
        for (replica_index, replica) in self.replicas.iter_mut().enumerate() {
            let memory = &mut replica.memory;
            memory.observer = memory.replica.observer();
            let outcomes =
                self.fuzz.final_queries.iter().map(|query| memory.query(query).map(|call| call.outcome));
            let outcomes = outcomes.collect::<Result<Vec<_>, _>>().map_err(describe_fault(replica_index))?;
            states.push((memory.replica.applied().clone(), memory.disk.state.pairs(), outcomes));
        }
        match states.windows(2).position(|pair| pair.first() != pair.last()) {
            Some(offset) => Err(format!("replicas {offset} and {} hold different states", offset + 1)),
            None => Ok(()),
        }
    }
}

fn random_log(fuzz: &Fuzz, random: &mut Random) -> Vec<CommittedEntry> {
    let (mut last_checkpoint, mut time_ms) = (0, 1_000);
    let mut log = Vec::new();
    for offset in 0..fuzz.entries {
        time_ms += random.below(MILLISECONDS_PER_ENTRY_MAX);
        let entry = CommittedEntry {
            index: offset + 2,
            term: 1,
            body: random_body(fuzz, random, time_ms, last_checkpoint),
        };
        if matches!(entry.body, EntryBody::BackgroundCheckpoint { .. }) {
            last_checkpoint = entry.index;
        }
        log.push(entry);
    }
    log
}

/// Generates a random entry body. `last_checkpoint` is the index at which the last background checkpoint
/// started.
fn random_body(fuzz: &Fuzz, random: &mut Random, time_ms: u64, last_checkpoint: u64) -> EntryBody {
    match random.below(17) {
        0 => EntryBody::Checkpoint { time_ms },
        14 => EntryBody::BackgroundCheckpoint { time_ms },
        // A `TakeOver` entry switches the replicas to a background checkpoint. Some are duplicates, or refer
        // to a checkpoint that a later one has made obsolete.
        15 | 16 => EntryBody::TakeOver { time_ms, checkpoint: last_checkpoint },
        1 if random.below(2) == 0 => EntryBody::ComputeDigest { time_ms },
        1 => EntryBody::Empty,
        2 | 3 => EntryBody::Timers { time_ms },
        4 => EntryBody::Configuration(configuration(1 + random.below(5))),
        _ => {
            let commands = 1 + random.below(COMMANDS_PER_ENTRY_MAX);
            let commands: Vec<Bytes> = (0..commands).map(|_| (fuzz.command)(random)).collect();
            EntryBody::commands(time_ms, commands)
        }
    }
}

fn random_event(random: &mut Random) -> LifecycleEvent {
    let (term, leader) = (1 + random.below(3), ReplicaId(2));
    match random.below(8) {
        0 | 1 => LifecycleEvent::LeaderStart { term },
        2 => LifecycleEvent::LeaderStop { term },
        3 => LifecycleEvent::StartFollowing { leader, term },
        4 => LifecycleEvent::StopFollowing { leader, term },
        5 => LifecycleEvent::ConfigurationCommitted { index: 1, members: Vec::new() },
        6 => LifecycleEvent::Error { message: "a fuzz run".to_owned() },
        _ => LifecycleEvent::Shutdown,
    }
}
