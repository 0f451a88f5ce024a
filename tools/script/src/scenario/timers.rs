//! Advances the clock, fires timers, and lets the groups finish their work.

use super::{OK, Scenario, StepError, ViolationKind, describe_failure, description_of};
use crate::{Message, script::Fate};
use quorate_replica::ports::Outcome;
use quorate_schema::browse::SCHEDULED;
use serde_json::Value;

/// The number of times that one step fires timers on time. After that they are increasingly late, so that a periodic
/// timer cannot make the step long.
const PUNCTUAL_ROUNDS: u32 = 32;
/// The additional punctual rounds of settling, in which long chains of scheduled calls can end.
const SETTLING_ROUNDS: u32 = 480;
/// The number of rounds after which that delay doubles.
const ROUNDS_PER_DOUBLING: u32 = 2;
/// The length of a chain of messages and callbacks at which it counts as a loop.
const CHAIN_ROUNDS_MAX: usize = 256;
/// The number of deliveries, besides the initial backlog, at which a chain that branches counts as a loop.
const CHAIN_DELIVERIES_MAX: usize = 10_000;
/// The number of consecutive firings without a message after which a timer counts as periodic.
const QUIET_ROUNDS_MAX: usize = 64;
/// The number of attempts from which a call that is still pending after settling counts as stuck.
const STUCK_ATTEMPTS_MIN: u64 = 3;

impl Scenario<'_> {
    pub(super) fn run_timers(&mut self, milliseconds: u64) -> Result<(), StepError> {
        let end_ms = self.groups.time_ms().saturating_add(milliseconds);
        let mut round = 0;
        while self.fire_next(end_ms, round)? {
            round += 1;
        }
        self.groups.stall(end_ms.saturating_sub(self.groups.time_ms()));
        Ok(())
    }

    /// Fires twice, because a typed plugin first dispatches a scheduled call, and then runs it.
    pub(super) fn fire_owner(&mut self, group: usize, key: &[u8]) -> Result<(), StepError> {
        let range = self.groups.group(group).owner(key);
        for _ in 0..2 {
            self.groups.stall(self.timer_delay_ms());
            self.fire_range(group, range)?;
        }
        Ok(())
    }

    /// Delivers messages and fires timers, without faults, until nothing is due within `milliseconds` of the start.
    pub(super) fn settle(&mut self, milliseconds: u64) -> Result<(), StepError> {
        let end_ms = self.groups.time_ms().saturating_add(milliseconds);
        let mut round = 0_u32;
        self.drain()?;
        while self.fire_next(end_ms, round.saturating_sub(SETTLING_ROUNDS))? {
            self.drain()?;
            round += 1;
        }
        (0..self.script.groups.len()).try_for_each(|group| self.check_stuck_calls(group))
    }

    /// Returns the longest time that a timer which is set for now takes to become due.
    pub(crate) fn timer_delay_ms(&self) -> u64 {
        let setups = (0..self.script.groups.len()).map(|group| self.groups.setup(group));
        setups.map(|setup| setup.subject.limits.timer_delay_ms_min).max().unwrap_or_default()
    }

    /// Completes all messages, with the callbacks and messages that follow immediately.
    fn drain(&mut self) -> Result<(), StepError> {
        let senders = 0..self.script.groups.len();
        let backlog: usize = senders.clone().map(|sender| self.groups.pending(sender).count()).sum();
        let (mut rounds, mut deliveries, mut quiet_rounds) = (0, 0, 0);
        loop {
            let mut messages = Vec::new();
            for sender in senders.clone() {
                messages
                    .extend(self.groups.pending(sender).cloned().map(|pending| Message { sender, pending }));
            }
            // This keeps the messages between two keys in order.
            messages.sort_by_key(|message| message.pending.number);
            let Some(next) = messages.first() else {
                let end_ms = self.groups.time_ms().saturating_add(self.timer_delay_ms());
                if quiet_rounds == QUIET_ROUNDS_MAX || !self.fire_next(end_ms, 0)? {
                    return Ok(());
                }
                quiet_rounds += 1;
                continue;
            };
            if rounds > CHAIN_ROUNDS_MAX || deliveries > backlog + CHAIN_DELIVERIES_MAX {
                let (sender, subject) = (self.name(next.sender), next.subject());
                let text = format!("the outbox of {sender} never drains: it keeps sending to {subject}");
                return Err(ViolationKind::StuckMessage.error("", text));
            }
            (rounds, deliveries, quiet_rounds) = (rounds + 1, deliveries + messages.len(), 0);
            messages.iter().try_for_each(|message| self.advance(message, Fate::Complete, None))?;
        }
    }

    /// Advances to the next timer, and fires all that are due. Returns `false` if none is due by `end_ms`.
    fn fire_next(&mut self, end_ms: u64, round: u32) -> Result<bool, StepError> {
        let left_ms = end_ms.saturating_sub(self.groups.time_ms());
        let Some(wait_ms) = self.groups.next_timer_ms().filter(|wait_ms| left_ms > 0 && *wait_ms <= left_ms)
        else {
            return Ok(false);
        };
        let wait_ms_min = 2_u64.saturating_pow(round.saturating_sub(PUNCTUAL_ROUNDS) / ROUNDS_PER_DOUBLING);
        self.groups.stall(wait_ms.max(wait_ms_min).min(left_ms));
        for group in 0..self.script.groups.len() {
            for range in 0..self.groups.group(group).ranges().len() {
                self.fire_range(group, range)?;
            }
        }
        Ok(true)
    }

    fn fire_range(&mut self, group: usize, range: usize) -> Result<(), StepError> {
        let replica = &self.groups.group(group).ranges()[range];
        if replica.replica().applied().timers.next_ms().is_none_or(|due_ms| due_ms > replica.time_ms) {
            return Ok(());
        }
        let (name, before) = (self.name(group), self.attempted_calls(group, range, 1)?);
        let calls = self.groups.group(group).ranges()[range].advance_time(0)?;
        self.output.add(&calls);
        // The host sees only timers. A scheduled call has succeeded if it was dispatched, and is now gone.
        let after = if before.is_empty() { Vec::new() } else { self.attempted_calls(group, range, 1)? };
        for row in &before {
            if !after
                .iter()
                .any(|other| other["key"] == row["key"] && other["routing_key"] == row["routing_key"])
            {
                let (subject, detail) = describe_call(name, row);
                self.note(subject, OK, detail);
            }
        }
        for call in calls.iter().filter(|call| !matches!(call.outcome, Outcome::Reply(_))) {
            self.timer_rejections.insert(group, describe_failure(call));
            self.observe(&format!("{name} (timer)"), call, "")?;
        }
        Ok(())
    }

    /// Returns the pending scheduled calls and callbacks of a range that have at least this many attempts.
    fn attempted_calls(
        &mut self,
        group: usize,
        range: usize,
        attempts_min: u64,
    ) -> Result<Vec<Value>, StepError> {
        let layout = self.layout(group)?;
        if description_of(&layout).is_none() {
            return Ok(Vec::new());
        }
        let mut rows = self.rows(group, range, SCHEDULED)?;
        rows.retain(|row| row["value"]["attempts"].as_u64() >= Some(attempts_min));
        Ok(rows)
    }

    fn check_stuck_calls(&mut self, group: usize) -> Result<(), StepError> {
        for range in 0..self.groups.group(group).ranges().len() {
            if let Some(row) = self.attempted_calls(group, range, STUCK_ATTEMPTS_MIN)?.first() {
                let (subject, detail) = describe_call(self.name(group), row);
                let cause = self.timer_rejections.get(&group).map_or("unknown", String::as_str);
                let text = format!("{subject} keeps failing {detail}; the group's last failure was {cause}");
                return Err(ViolationKind::StuckCall.error(&subject, text));
            }
        }
        Ok(())
    }
}

/// Returns the method of a scheduled call as `GROUP.METHOD`, and a description of its input.
fn describe_call(group: &str, row: &Value) -> (String, String) {
    let (call, key) = (&row["value"], &row["routing_key"]);
    let input = if key == "" { format!("for {}", call["request"]["args"]) } else { format!("for key {key}") };
    let outcome = call["outcome"].as_str().map(|outcome| format!(" with the outcome `{outcome}`"));
    let method = call["request"]["method"].as_str().unwrap_or_default();
    (format!("{group}.{method}"), input + &outcome.unwrap_or_default())
}
