//! Tests of one replica's outbox and inbox. The simulator tests delivery between ranges.

mod backups;
mod plugin;
mod receiving;
mod sending;
mod tenants;

use crate::{
    Command, Delivery, EntryBody, MessageAction, Receipt,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{GroupLimits, Outcome},
    tables::Messages,
};
use bytes::Bytes;
use plugin::SendingPlugin;
use quorate_types::{MachineKind, PluginDigest, RangeState};
use std::sync::Arc;

const KINDS: [MachineKind; 2] = [MachineKind::Store, MachineKind::Memory];

struct Group {
    host: InMemoryReplica,
    time_ms: u64,
}

fn delivery(number: u64, after: u64, command: &str) -> Delivery {
    Delivery { sender: "east".into(), origin: "a".into(), number, after, command: command.to_owned().into() }
}

impl Group {
    fn new(kind: MachineKind) -> Self {
        Self::open(SendingPlugin { kind, has_answers: true }, None)
    }

    fn open(plugin: SendingPlugin, range: Option<RangeState>) -> Self {
        let disk = MemoryDisk::default();
        let mut start = disk.start(Arc::new(plugin), PluginDigest::of(b"sender"), GroupLimits::default());
        start.initial.range = range.map(Arc::new);
        Self { host: InMemoryReplica::open_on(start, disk).unwrap(), time_ms: 1_000 }
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let bytes_max = EntryBody::session_commands_bytes_max(1, command.stored_size());
        let body = EntryBody::commands(self.time_ms, [command]);
        assert!(body.encode().len() <= bytes_max && EntryBody::decode(&body.encode()).unwrap() == body);
        self.host.append(body).unwrap().commands.remove(0).outcome
    }

    fn submit(&mut self, command: &str) -> Outcome {
        self.apply(Command::local(command.to_owned()))
    }

    fn act(&mut self, action: MessageAction) -> Receipt {
        self.apply(Command::message(action, None)).receipt()
    }

    fn deliver(&mut self, number: u64, after: u64, command: &str) -> Receipt {
        self.act(MessageAction::Deliver(delivery(number, after, command)))
    }

    fn messages(&self) -> &Messages {
        &self.host.replica.applied().tables.messages
    }

    /// Returns the first word of each successful call. A memory machine replays its log for this.
    fn history(&mut self) -> String {
        let Outcome::Reply(history) = self.host.query(&Bytes::new()).unwrap().outcome else {
            panic!("no reply")
        };
        String::from_utf8_lossy(&history).trim_end().to_owned()
    }

    /// Reopens the replica from its stored rows or its snapshot, and checks that nothing has changed.
    fn restart(&mut self) {
        self.host.append(EntryBody::Checkpoint { time_ms: self.time_ms }).unwrap();
        let before = self.host.replica.applied_point();
        assert!(before.tables.rows().is_sorted());
        self.host.reopen().unwrap();
        self.host.catch_up().unwrap();
        assert!(self.host.replica.applied_point() == before);
    }
}
