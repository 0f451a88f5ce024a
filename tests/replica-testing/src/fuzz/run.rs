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

fn met(who: usize) -> impl Fn(ReplicaFault) -> String {
    move |fault| format!("replica {who}: {fault}")
}

impl<'a> Run<'a> {
    pub(super) fn new(fuzz: &'a Fuzz, seed: u64) -> Result<Self, String> {
        let mut random = Random::new(seed);
        let log = log(fuzz, &mut random);
        let replicas = (0..REPLICAS).map(|number| FuzzedReplica::open(fuzz, number, REPLICAS));
        let replicas = replicas.collect::<Result<_, _>>().map_err(|fault| fault.to_string())?;
        Ok(Self { fuzz, replicas, log, reference: Reference::default(), random, actions: BTreeMap::new() })
    }

    pub(super) fn run(mut self, misplace: bool) -> Result<FuzzReport, String> {
        let mut steps = 0;
        while self.replicas.iter().any(|replica| replica.memory.index() < self.fuzz.entries + 1) {
            steps += 1;
            if steps > STEPS_PER_ENTRY_MAX * self.fuzz.entries {
                return Err("the replicas make no progress".into());
            }
            let who = self.random.below_usize(self.replicas.len());
            let done = self.step(who, misplace)?;
            *self.actions.entry(done).or_default() += 1;
        }
        self.compare_states()?;
        Ok(FuzzReport { results: self.reference.into_results(), actions: self.actions })
    }

    /// Performs a random action on a replica, and returns the name of the action.
    fn step(&mut self, who: usize, misplace: bool) -> Result<&'static str, String> {
        let action = self.random.below(40);
        let Some(replica) = self.replicas.get_mut(who) else { return Ok("nothing") };
        Ok(match action {
            0 => {
                self.restart(who)?;
                "restart"
            }
            1 => {
                replica.memory.disk.state.crash();
                self.restart(who)?;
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
                if replica.take_snapshot().map_err(met(who))? {
                    "take a snapshot"
                } else {
                    "find no snapshot to take"
                }
            }
            5 => self.install_snapshot(who)?,
            6..=12 => {
                let draw = if misplace { self.fuzz.harmless } else { self.fuzz.query };
                let query = draw(&mut self.random);
                if misplace {
                    replica.misplaced.set(Some(query));
                } else {
                    replica.memory.query(&query).map_err(met(who))?;
                }
                "query"
            }
            13 | 14 => {
                let event = event(&mut self.random);
                replica.memory.run_callback(&event).map_err(met(who))?;
                "call back"
            }
            15 => {
                replica.memory.observer = replica.memory.replica.observer();
                "evict an observer"
            }
            16..=18 => replica.background.step(&mut replica.memory.replica).map_err(met(who))?,
            _ => {
                self.apply(who)?;
                "apply"
            }
        })
    }

    /// Reopens a replica, and replays a random number of the entries that it had applied before.
    fn restart(&mut self, who: usize) -> Result<(), String> {
        let patience = self.random.below(2 * self.fuzz.entries);
        let Some(replica) = self.replicas.get_mut(who) else { return Ok(()) };
        let before = replica.memory.index();
        // A pending query should only run before a command's first execution, not during a replay.
        replica.misplaced.set(None);
        replica.memory.reopen().map_err(met(who))?;
        for _ in 0..patience {
            if self.replicas.get(who).is_none_or(|replica| replica.memory.index() >= before) {
                break;
            }
            self.apply(who)?;
        }
        Ok(())
    }

    fn apply(&mut self, who: usize) -> Result<(), String> {
        let Some(replica) = self.replicas.get_mut(who) else { return Ok(()) };
        // The first entry of a group has index 2.
        let place = usize::try_from(replica.memory.index().saturating_sub(1)).unwrap_or(usize::MAX);
        let Some(entry) = self.log.get(place) else { return Ok(()) };
        let result = replica.apply(entry).map_err(met(who))?;
        self.reference.check(who, &result, replica.memory.replica.applied())
    }

    fn install_snapshot(&mut self, who: usize) -> Result<&'static str, String> {
        let from = self.random.below_usize(self.replicas.len());
        let theirs = self.replicas.get(from).map(|replica| replica.memory.disk.snapshots.clone());
        let (Some(theirs), Some(replica)) = (theirs, self.replicas.get_mut(who)) else {
            return Ok("nothing");
        };
        let Some(index) = replica.memory.install_newest(&theirs).map_err(met(who))? else {
            return Ok("find no snapshot to install");
        };
        match self.reference.point(index) {
            Some(point) if point != replica.memory.replica.applied() => {
                Err(format!("replica {who} installed another state at entry {index}"))
            }
            _ => Ok("install a snapshot"),
        }
    }

    /// Checks that all replicas have the same applied point, the same store, and the same replies to the
    /// final queries.
    fn compare_states(&mut self) -> Result<(), String> {
        let mut states = Vec::new();
        for (who, replica) in self.replicas.iter_mut().enumerate() {
            let memory = &mut replica.memory;
            memory.observer = memory.replica.observer();
            let answers =
                self.fuzz.questions.iter().map(|question| memory.query(question).map(|call| call.outcome));
            let answers = answers.collect::<Result<Vec<_>, _>>().map_err(met(who))?;
            states.push((memory.replica.applied().clone(), memory.disk.state.pairs(), answers));
        }
        match states.windows(2).position(|pair| pair.first() != pair.last()) {
            Some(place) => Err(format!("replicas {place} and {} hold different states", place + 1)),
            None => Ok(()),
        }
    }
}

fn log(fuzz: &Fuzz, random: &mut Random) -> Vec<CommittedEntry> {
    let (mut begun, mut time_ms) = (0, 1_000);
    let mut log = Vec::new();
    for place in 0..fuzz.entries {
        time_ms += random.below(MILLISECONDS_PER_ENTRY_MAX);
        let entry = CommittedEntry { index: place + 2, term: 1, body: body(fuzz, random, time_ms, begun) };
        if matches!(entry.body, EntryBody::BackgroundCheckpoint { .. }) {
            begun = entry.index;
        }
        log.push(entry);
    }
    log
}

/// Generates a random entry body. `last_checkpoint` is the index at which the last background checkpoint
/// started.
fn body(fuzz: &Fuzz, random: &mut Random, time_ms: u64, begun: u64) -> EntryBody {
    match random.below(17) {
        0 => EntryBody::Checkpoint { time_ms },
        14 => EntryBody::BackgroundCheckpoint { time_ms },
        // Some takeovers are duplicates, or refer to a checkpoint that a later one has made obsolete.
        15 | 16 => EntryBody::TakeOver { time_ms, checkpoint: begun },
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

fn event(random: &mut Random) -> LifecycleEvent {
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
