//! A second version of `counter`, for upgrade tests. It behaves like `counter`, but has a different snapshot
//! format and migrates the old one.

#[path = "../../../../../plugins/counter/src/command.rs"]
mod command;
#[path = "../../../../../plugins/counter/src/state.rs"]
mod state;

use command::{Command, Query};
use quorate_guest::{
    Callback, Context, Host, Lifecycle, MemoryMachine, MemoryUpgrade, Rejection, Reply, SnapshotReader,
    SnapshotWriter,
};
use state::{LeaderChange, State};
use std::io::{self, Read, Write};

/// The prefix of a snapshot. The first version has none.
const MAGIC: &[u8; 6] = b"second";

/// The counter value that makes the migration panic.
const MIGRATION_TRAP_VALUE: u64 = 13;

/// The state machine of the second version of `counter`.
#[derive(Debug, Default)]
pub struct SecondCounter {
    state: State,
}

impl MemoryMachine for SecondCounter {
    fn new() -> Self {
        Self::default()
    }

    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        let changed = match Command::parse(command)? {
            Command::Add(amount) => self.state.value.checked_add(amount),
            Command::Subtract(amount) => self.state.value.checked_sub(amount),
            Command::NoteLeader { term } => {
                self.state.record_leader(LeaderChange { term, index: context.position().index });
                return Ok(Reply::empty());
            }
            Command::Trap => panic!("the `trap` command always traps"),
        };
        self.state.value = changed.ok_or("out of range")?;
        Ok(self.state.value.to_string().into())
    }

    fn query(&self, _host: &Host, request: &[u8]) -> Result<Reply, Rejection> {
        Ok(match Query::parse(request)? {
            Query::Get => self.state.value.to_string().into(),
            Query::Leaders => self.state.leaders_text().into(),
        })
    }

    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        snapshot.write_all(MAGIC)?;
        self.state.write(snapshot)
    }

    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        let mut magic = [0; MAGIC.len()];
        snapshot.read_exact(&mut magic)?;
        if magic != *MAGIC {
            return Err(io::Error::other("this is not the state of the second version"));
        }
        Ok(Self { state: State::read(snapshot)? })
    }
}

impl Lifecycle for SecondCounter {
    fn leader_start(&self, callback: &Callback<Self>, term: u64) {
        callback.propose(format!("note-leader {term}"));
    }
}

impl MemoryUpgrade for SecondCounter {
    const STATE_VERSION: u32 = 2;

    fn migrate(snapshot: &mut SnapshotReader, from: u32) -> io::Result<Self> {
        if from != 0 {
            return Err(io::Error::other("only the first version is known"));
        }
        let state = State::read(snapshot)?;
        assert!(state.value != MIGRATION_TRAP_VALUE, "a migration that traps, as asked");
        Ok(Self { state })
    }
}

quorate_guest::export_memory_machine!(SecondCounter, lifecycle, upgrade);
