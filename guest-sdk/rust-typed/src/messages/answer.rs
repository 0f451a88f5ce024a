//! Stores the answer to a message as a scheduled call, so that its callback can send, fail and be retried.

use crate::{
    Machine, Plugin,
    layout::CallId,
    raw::{Answer, Context, MessageOutcome, Position, Rejection, Store, StoreAnswers},
    scheduler,
};

/// The first byte of a stored answer. No JSON request starts with it.
const MARKER: u8 = 0;

impl<P: Plugin> StoreAnswers for Machine<P> {
    fn answered(&self, context: &Context, store: &mut Store, answer: &Answer) -> Result<(), Rejection> {
        let Position { index, ordinal, time_ms } = context.position();
        let position = context.position_of(&answer.origin).into_owned();
        let mut call = CallId { position, id: format!("$answer.{index}.{ordinal}") };
        // A call that moved here from another range has an ID from that range's log.
        while store.get(call.key()).is_some() {
            call.id.push('+');
        }
        scheduler::schedule(context, store, &call, time_ms, encode(answer));
        Ok(())
    }
}

fn encode(Answer { tag, outcome, .. }: &Answer) -> Vec<u8> {
    let (case, payload): (u8, &[u8]) = match outcome {
        MessageOutcome::Unknown => (0, &[]),
        MessageOutcome::Reply(payload) => (1, payload),
        MessageOutcome::LongReply => (2, &[]),
        MessageOutcome::Rejection(payload) => (3, payload),
        MessageOutcome::Trapped => (4, &[]),
        MessageOutcome::Refused => (5, &[]),
    };
    let length = u32::try_from(tag.len()).expect("a tag has at most 4 KiB");
    [&[MARKER, case][..], &length.to_be_bytes(), tag, payload].concat()
}

/// Returns the tag and outcome of a stored answer, or `None` for the request of a scheduled method.
pub(crate) fn decode(stored: &[u8]) -> Option<(&[u8], MessageOutcome)> {
    let [MARKER, case, rest @ ..] = stored else { return None };
    let (length, rest) = rest.split_first_chunk()?;
    let (tag, payload) = rest.split_at_checked(u32::from_be_bytes(*length).try_into().ok()?)?;
    let outcome = match case {
        1 => MessageOutcome::Reply(payload.to_vec()),
        2 => MessageOutcome::LongReply,
        3 => MessageOutcome::Rejection(payload.to_vec()),
        4 => MessageOutcome::Trapped,
        5 => MessageOutcome::Refused,
        _ => MessageOutcome::Unknown,
    };
    Some((tag, outcome))
}
