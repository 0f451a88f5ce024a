//! Checks the retained events, consumers and idempotency keys after every entry.

use super::{
    Checks, Invariant,
    key_model::KeyModel,
    stream_model::{EntryId, StreamModel},
};
use quorate_consensus::{Command, EntryBody};
use quorate_node::watching::GroupEvent;
use quorate_replica::{
    ports::{AppliedPoint, Call, GroupLimits, Outcome},
    tables::{RetentionAnswer, RetentionRefusal},
};
use quorate_types::{GroupId, Position};

/// The model at one log index. Each entry keeps its own, because watchers read lagging replicas and restores go back.
#[derive(Clone, Debug, Default)]
pub(super) struct RetentionModel {
    stream: Option<StreamModel>,
    keys: KeyModel,
    is_on_disk: bool,
}

impl RetentionModel {
    /// The model of a group that is imported at `index`.
    pub(super) fn imported(self, index: u64, with_consumers: bool) -> Self {
        Self { stream: self.stream.map(|stream| stream.imported(index, with_consumers)), ..self }
    }

    /// Applies an entry, and compares the result with a replica's `calls` and `point`. `limits` are those at `point`.
    pub(super) fn apply(
        &mut self,
        group: GroupId,
        body: &EntryBody,
        calls: &[Call],
        point: &AppliedPoint,
        limits: &GroupLimits,
    ) -> Result<(), (Invariant, String)> {
        let AppliedPoint { index, term, time_ms, ref tables, .. } = *point;
        let entry = EntryId { group, term, index };
        self.is_on_disk |= limits.needs_disk();
        if tables.is_on_disk() != self.is_on_disk {
            let place = if self.is_on_disk { "on disk" } else { "in memory" };
            return Err((Invariant::TablesOnDisk, format!("the events and keys must be {place}")));
        }
        if limits.event_retention_ms > 0 {
            self.stream.get_or_insert_with(|| StreamModel::new(entry));
        } else if self.stream.take().is_some_and(|stream| !stream.consumers.is_empty()) {
            return Err((
                Invariant::Unacknowledged,
                "retention is disabled although there are consumers".to_owned(),
            ));
        }
        self.keys.expire(time_ms);
        let commands = if let EntryBody::Commands { commands, .. } = body { &commands[..] } else { &[] };
        for (ordinal, call) in (0..).zip(calls) {
            let position = Position { index, ordinal, time_ms };
            if let Some(command) = commands.get(ordinal as usize) {
                self.command(command, position, call, limits)?;
            }
            if let Some(stream) = &mut self.stream {
                let key = commands.get(ordinal as usize).and_then(|command| command.routing().retained_key());
                for event in GroupEvent::from_command(position, key, &call.events) {
                    stream.push(entry, event);
                }
            }
        }
        if tables.keys.count() < self.keys.count() {
            return Err((
                Invariant::KeyedOnce,
                format!("it has only {} of {:?}", tables.keys.count(), self.keys),
            ));
        }
        match (&mut self.stream, &tables.events) {
            (Some(stream), Some(actual)) => stream.check_and_trim(actual, time_ms, limits),
            (None, None) => Ok(()),
            (_, actual) => Err((
                Invariant::EventsRetained,
                format!("the retention is {} ms, but it has {actual:?}", limits.event_retention_ms),
            )),
        }
    }

    fn command(
        &mut self,
        command: &Command,
        position: Position,
        call: &Call,
        limits: &GroupLimits,
    ) -> Result<(), (Invariant, String)> {
        let mismatch = |invariant| Err((invariant, format!("{command:?} must not give {:?}", call.outcome)));
        if matches!(
            call.outcome,
            Outcome::Retention(RetentionAnswer::Refused(RetentionRefusal::StreamFull { .. }))
        ) && !self.stream.as_ref().is_some_and(|stream| stream.may_be_full(limits))
        {
            return mismatch(Invariant::EventsRetained);
        }
        match (command, &mut self.stream) {
            (Command::ApplyKeyed(keyed), _) => self
                .keys
                .apply(keyed, position, call, limits)
                .map_err(|description| (Invariant::KeyedOnce, description)),
            (Command::Consumer(change), Some(stream)) => {
                if stream.change_consumer(change, &call.outcome) {
                    Ok(())
                } else {
                    mismatch(Invariant::Unacknowledged)
                }
            }
            _ => Ok(()),
        }
    }
}

impl Checks {
    /// Returns the model of a group's retained events at `index`, or `None` if the group did not retain
    /// events then.
    pub(crate) fn stream_at(&self, group: GroupId, index: u64) -> Option<&StreamModel> {
        self.groups.get(&group)?.reference.at(index)?.retention.stream.as_ref()
    }

    /// Returns the highest index that any replica of the group has applied.
    pub(crate) fn applied_up_to(&self, group: GroupId) -> u64 {
        self.groups.get(&group).map_or(0, |checks| checks.reference.next_index() - 1)
    }
}
