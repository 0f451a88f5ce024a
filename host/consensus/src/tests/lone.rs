//! Provides a fixture with a single Raft worker, for which the test acts as the peers, the disk and the state
//! machine.

use super::cluster::{GROUP, voters};
use crate::{
    Command, Effect, EntryBody, GroupInput, Input, LogEntry, LogPoint, Now, Persist, RaftMessage,
    RaftMessageType, RaftState, RaftWorker, RaftWorkerConfig, ReplicaStatus, RequestId,
};
use quorate_proto::peer::v1::{RaftEntry, SnapshotPoint};
use quorate_types::{Member, NodeId, ReplicaId};
use std::time::Duration;

/// A Raft worker on node 1 that runs replica 1 of group 1, driven directly by the test.
pub(super) struct LoneReplica {
    pub(super) raft_worker: RaftWorker,
    pub(super) now: Now,
}

pub(super) fn config() -> RaftWorkerConfig {
    RaftWorkerConfig::new(NodeId(1), 1)
}

impl LoneReplica {
    /// Creates the Raft worker without opening a replica.
    pub(super) fn unopened(config: RaftWorkerConfig) -> Self {
        let mut lone = Self {
            raft_worker: RaftWorker::new(config).expect("the configuration is valid"),
            now: Now { monotonic: Duration::ZERO, wall_ms: 1_000 },
        };
        lone.step(vec![]);
        lone
    }

    /// Opens replica 1 of a new group with the voters 1 to `members`.
    pub(super) fn new(members: u64) -> Self {
        let mut lone = Self::unopened(config());
        lone.open(RaftState::bootstrap(GROUP, ReplicaId(1), voters(1..=members)));
        lone
    }

    pub(super) fn open(&mut self, start: RaftState) -> Vec<Effect> {
        self.step(vec![Input::Open(Box::new(start))])
    }

    pub(super) fn step(&mut self, mut inputs: Vec<Input>) -> Vec<Effect> {
        let mut effects = Vec::new();
        self.raft_worker.step(self.now, &mut inputs, &mut effects);
        assert!(inputs.is_empty(), "the step consumes all inputs");
        effects
    }

    /// Runs a step, and immediately completes its writes and any that follow from them.
    pub(super) fn step_and_persist(&mut self, inputs: Vec<Input>) -> Vec<Effect> {
        let mut effects = self.step(inputs);
        let mut seen = 0;
        while seen < effects.len() {
            let sequences = persists(&effects[seen..]).map(|persist| persist.sequence).collect::<Vec<_>>();
            seen = effects.len();
            for sequence in sequences {
                effects.extend(self.step(vec![Input::group(GROUP, GroupInput::Persisted { sequence })]));
            }
        }
        effects
    }

    pub(super) fn receive(&mut self, message: RaftMessage) -> Vec<Effect> {
        self.step(vec![Input::Message(message)])
    }

    /// Advances the clocks by one heartbeat interval, and runs a step.
    pub(super) fn tick(&mut self) -> Vec<Effect> {
        self.now.monotonic += Duration::from_millis(100);
        self.now.wall_ms += 100;
        self.step(vec![Input::Tick])
    }

    pub(super) fn ticks(&mut self, count: usize) -> Vec<Effect> {
        (0..count).flat_map(|_| self.tick()).collect()
    }

    pub(super) fn propose(&mut self, request: u64, command: &[u8]) -> Vec<Effect> {
        let command = Command::new(command.to_vec());
        self.step(vec![Input::command(GROUP, RequestId(request), command)])
    }

    pub(super) fn status(&self) -> ReplicaStatus {
        self.raft_worker.status(GROUP).expect("an open replica")
    }

    /// Elects the replica with the votes of all other members, and commits its first entry.
    pub(super) fn become_leader(&mut self) -> Vec<Effect> {
        let mut effects = self.campaign();
        let peers: Vec<Member> =
            self.status().configuration.members.into_iter().filter(|member| member.replica.0 != 1).collect();
        for kind in [RaftMessageType::RequestPreVoteResponse, RaftMessageType::RequestVoteResponse] {
            for peer in &peers {
                let term = self.status().term + u64::from(kind == RaftMessageType::RequestPreVoteResponse);
                let vote = message(kind, peer.replica.0, term);
                effects.extend(self.step_and_persist(vec![Input::Message(vote)]));
            }
        }
        effects.extend(self.acknowledge());
        effects
    }

    /// Ticks until the replica campaigns.
    pub(super) fn campaign(&mut self) -> Vec<Effect> {
        for _ in 0..20 {
            let effects = self.tick();
            if sent(&effects).any(|message| message.r#type() == RaftMessageType::RequestPreVote) {
                return effects;
            }
        }
        panic!("the replica did not campaign");
    }

    /// Delivers acknowledgments of the whole log from all other members.
    pub(super) fn acknowledge(&mut self) -> Vec<Effect> {
        let status = self.status();
        let acknowledge = |member: &Member| {
            let mut message = message(RaftMessageType::AppendResponse, member.replica.0, status.term);
            message.index = status.last.index;
            Input::Message(message)
        };
        let members = status.configuration.members.iter().filter(|member| member.replica.0 != 1);
        let inputs = members.map(acknowledge).collect();
        self.step_and_persist(inputs)
    }
}

/// Builds a message to replica 1 from replica `from`, whose node has the same ID.
pub(super) fn message(kind: RaftMessageType, from: u64, term: u64) -> RaftMessage {
    let mut message = RaftMessage {
        group: GROUP.0,
        from_replica: from,
        to_replica: 1,
        from_node: from,
        to_node: 1,
        term,
        ..RaftMessage::default()
    };
    message.set_type(kind);
    message
}

/// Builds an append of `bodies` in `term`, following the entry at `previous`.
pub(super) fn append(
    from: u64,
    term: u64,
    previous: LogPoint,
    bodies: &[EntryBody],
    commit: u64,
) -> RaftMessage {
    let entry = |(index, body): (u64, &EntryBody)| {
        let entry = LogEntry { index, term, data: body.encode() };
        RaftEntry { index, term, checksum: entry.checksum(), data: entry.data }
    };
    RaftMessage {
        index: previous.index,
        log_term: previous.term,
        entries: (previous.index + 1..).zip(bodies).map(entry).collect(),
        commit,
        ..message(RaftMessageType::Append, from, term)
    }
}

pub(super) fn snapshot(from: u64, term: u64, point: LogPoint, members: Vec<Member>) -> RaftMessage {
    let configuration = Some((&crate::Configuration::new(members)).into());
    let point = SnapshotPoint { index: point.index, term: point.term, configuration };
    RaftMessage { snapshot: Some(point), ..message(RaftMessageType::Snapshot, from, term) }
}

pub(super) fn commands(time_ms: u64, commands: &[&'static [u8]]) -> EntryBody {
    EntryBody::commands(time_ms, commands.iter().map(|command| Command::new(*command)))
}

pub(super) fn sent(effects: &[Effect]) -> impl Iterator<Item = &RaftMessage> {
    let messages = effects.iter().filter_map(|effect| match effect {
        Effect::Send(message) => Some(message),
        _ => None,
    });
    messages.flat_map(|message| match message.r#type() {
        RaftMessageType::Beat => message.merged.iter().collect(),
        _ => vec![message],
    })
}

pub(super) fn sent_types(effects: &[Effect]) -> Vec<RaftMessageType> {
    sent(effects).map(RaftMessage::r#type).collect()
}

pub(super) fn persists(effects: &[Effect]) -> impl Iterator<Item = &Persist> {
    effects.iter().filter_map(|effect| match effect {
        Effect::Persist(persist) => Some(persist),
        _ => None,
    })
}

/// Returns the index and body of each entry dispatched to apply.
pub(super) fn applied(effects: &[Effect]) -> Vec<(u64, EntryBody)> {
    let entries = effects.iter().filter_map(|effect| match effect {
        Effect::Apply { entries, .. } => Some(entries),
        _ => None,
    });
    entries.flatten().map(|(entry, _)| (entry.index, entry.body.clone())).collect()
}

/// Returns the `Applied` inputs of a state machine that applies these effects immediately.
pub(super) fn apply_reports(effects: &[Effect]) -> Vec<Input> {
    let reports = effects.iter().filter_map(|effect| match effect {
        Effect::Apply { group, entries, .. } => {
            Some(Input::group(*group, GroupInput::Applied { index: entries.last()?.0.index }))
        }
        _ => None,
    });
    reports.collect()
}

pub(super) fn refusals(effects: &[Effect]) -> Vec<(u64, crate::Refusal)> {
    let refused = effects.iter().filter_map(|effect| match effect {
        Effect::Refused { request, reason, .. } => Some((request.0, reason.clone())),
        _ => None,
    });
    refused.collect()
}
