//! A reference model of sessions. It determines the required outcomes of session commands independently of
//! the code under test.

use quorate_consensus::{Command, Ticket};
use quorate_replica::{
    ports::{Call, Outcome},
    tables::{SessionAnswer, SessionRefusal},
};
use quorate_types::SessionId;
use std::collections::BTreeMap;

/// The sessions of one group.
#[derive(Clone, Debug, Default)]
pub(super) struct SessionModel {
    open: BTreeMap<SessionId, OpenSession>,
    issued_ids: Vec<SessionId>,
}

#[derive(Clone, Debug)]
struct OpenSession {
    timeout_ms: u64,
    last_used_ms: u64,
    answered_below: u64,
    /// The outcomes of the applied commands by sequence number, including those whose replies the replica has
    /// dropped.
    applied: BTreeMap<u64, Outcome>,
}

fn session_refusal(call: &Call) -> Option<SessionRefusal> {
    match call.outcome {
        Outcome::Session(SessionAnswer::Refused(refusal)) => Some(refusal),
        _ => None,
    }
}

impl SessionModel {
    /// Applies a command of an entry with the timestamp `time_ms`. Returns whether the command must have
    /// bypassed the plugin, or an error if its outcome contradicts the model.
    pub(super) fn apply(&mut self, command: &Command, time_ms: u64, call: &Call) -> Result<bool, String> {
        self.open.retain(|_, open| time_ms <= open.last_used_ms + open.timeout_ms);
        match command {
            Command::Apply { ticket: None, .. } => Ok(false),
            Command::Message(_) => Err("only the messages scenario sends messages".to_owned()),
            // The reference model of event retention, idempotency keys and consumers checks these commands.
            Command::ApplyKeyed(_) | Command::Consumer(_) => {
                Ok(call.duplicate_of.is_some() || matches!(call.outcome, Outcome::Retention(_)))
            }
            Command::OpenSession { timeout_ms, .. } => {
                self.apply_open(*timeout_ms, time_ms, call).map(|()| true)
            }
            Command::CloseSession { session } => {
                self.open.remove(session);
                Ok(true)
            }
            Command::KeepSession { session, answered_below } => {
                self.renew(*session, *answered_below, time_ms, call)?;
                Ok(true)
            }
            Command::Apply { ticket: Some(ticket), .. } => self.apply_ticketed(ticket, time_ms, call),
        }
    }

    fn apply_open(&mut self, timeout_ms: u64, time_ms: u64, call: &Call) -> Result<(), String> {
        let Outcome::Session(SessionAnswer::Opened(opened)) = &call.outcome else {
            return match session_refusal(call) {
                Some(SessionRefusal::TooMany { max }) if self.open.len() as u64 == max => Ok(()),
                _ => Err(format!(
                    "{} sessions are open, but opening another gave {:?}",
                    self.open.len(),
                    call.outcome
                )),
            };
        };
        if self.issued_ids.contains(&opened.session) {
            return Err(format!("session {} is opened again", opened.session));
        }
        self.issued_ids.push(opened.session);
        let open =
            OpenSession { timeout_ms, last_used_ms: time_ms, answered_below: 1, applied: BTreeMap::new() };
        self.open.insert(opened.session, open);
        Ok(())
    }

    /// Renews the session and returns it, or returns `None` if it is not open. Fails if the outcome of `call`
    /// disagrees.
    fn renew(
        &mut self,
        session: SessionId,
        answered_below: u64,
        time_ms: u64,
        call: &Call,
    ) -> Result<Option<&mut OpenSession>, String> {
        let is_unknown = matches!(session_refusal(call), Some(SessionRefusal::Unknown { .. }));
        let Some(open) = self.open.get_mut(&session) else {
            let result = is_unknown.then_some(None);
            return result.ok_or_else(|| {
                format!("session {session} is not open, but a command in it gave {:?}", call.outcome)
            });
        };
        if is_unknown {
            return Err(format!("session {session} is open, but was refused as unknown"));
        }
        open.last_used_ms = open.last_used_ms.max(time_ms);
        open.answered_below = open.answered_below.max(answered_below);
        Ok(Some(open))
    }

    fn apply_ticketed(&mut self, ticket: &Ticket, time_ms: u64, call: &Call) -> Result<bool, String> {
        let Ticket { session, sequence, answered_below } = *ticket;
        let Some(open) = self.renew(session, answered_below.min(sequence), time_ms, call)? else {
            return Ok(true);
        };
        let describe = || format!("command {sequence} of session {session}");
        match (session_refusal(call), open.applied.get(&sequence)) {
            (Some(SessionRefusal::Answered { .. }), _) if sequence < open.answered_below => Ok(true),
            (Some(SessionRefusal::TooFarAhead { max, .. }), None)
                if sequence - open.answered_below.min(sequence) >= max =>
            {
                Ok(true)
            }
            (Some(refusal), _) => Err(format!("{} was refused: {refusal}", describe())),
            (None, Some(first_outcome)) if *first_outcome == call.outcome => Ok(true),
            (None, Some(first_outcome)) => {
                Err(format!("{} first gave {first_outcome:?}, and then {:?}", describe(), call.outcome))
            }
            (None, None) if sequence < open.answered_below => {
                Err(format!("{} is applied, although it was already answered", describe()))
            }
            (None, None) if matches!(call.outcome, Outcome::Frozen | Outcome::Full) => Ok(true),
            (None, None) => {
                open.applied.insert(sequence, call.outcome.clone());
                Ok(false)
            }
        }
    }
}
