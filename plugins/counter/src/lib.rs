//! An atomic counter, implemented as a minimal memory machine (a plugin that keeps its state in its own
//! memory).
//!
//! Commands and queries are text. The README lists them.

mod command;
mod state;
#[cfg(test)]
mod tests;

use command::{Command, Query};
use quorate_guest::{
    Callback, Context, Host, Lifecycle, MemoryMachine, Rejection, Reply, SnapshotReader, SnapshotWriter,
};
use state::{LeaderChange, State};
use std::io;

/// The state machine of the `counter` plugin, which keeps its state in its own memory.
#[derive(Debug, Default)]
pub struct Counter {
    state: State,
}

impl MemoryMachine for Counter {
    fn new() -> Self {
        Self::default()
    }

    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        match Command::parse(command)? {
            Command::Add(amount) => {
                self.update_value(context, self.state.value.checked_add(amount), "add", amount)
            }
            Command::Subtract(amount) => {
                self.update_value(context, self.state.value.checked_sub(amount), "subtract", amount)
            }
            Command::NoteLeader { term } => {
                self.state.record_leader(LeaderChange { term, index: context.position().index });
                Ok(Reply::empty())
            }
            Command::Trap => panic!("the `trap` command always traps"),
        }
    }

    fn query(&self, _host: &Host, request: &[u8]) -> Result<Reply, Rejection> {
        Ok(match Query::parse(request)? {
            Query::Get => self.state.value.to_string().into(),
            Query::Leaders => self.state.leaders_text().into(),
        })
    }

    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        self.state.write(snapshot)
    }

    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        Ok(Self { state: State::read(snapshot)? })
    }
}

impl Counter {
    fn update_value(
        &mut self,
        context: &Context,
        new_value: Option<u64>,
        verb: &str,
        amount: u64,
    ) -> Result<Reply, Rejection> {
        let value = new_value.ok_or_else(|| {
            format!(
                "cannot {verb} {amount}: the value is {} and must stay from 0 to {}",
                self.state.value,
                u64::MAX
            )
        })?;
        self.state.value = value;
        let text = value.to_string();
        context.emit("changed", &text);
        Ok(text.into())
    }
}

impl Lifecycle for Counter {
    /// Proposes a command that records the new term on all replicas, because only the new leader receives
    /// this callback.
    fn leader_start(&self, callback: &Callback<Self>, term: u64) {
        callback.info(format_args!("became leader in term {term}"));
        callback.propose(format!("note-leader {term}"));
    }
}

quorate_guest::export_memory_machine!(Counter, lifecycle);
