//! Parses and applies the commands that change queues.

use crate::keys::{NAME_BYTES_MAX, PAYLOAD_BYTES_MAX};
use crate::queues::Queues;
use words::{Word, format_word, parse_number};

/// The bounds of a delay and of a visibility timeout: from ten milliseconds to one day.
pub(crate) const DURATION_MS_MIN: u64 = 10;
pub(crate) const DURATION_MS_MAX: u64 = 24 * 60 * 60 * 1000;

/// The highest delivery limit that a queue may be configured with.
pub(crate) const DELIVERIES_MAX: u64 = 1000;

/// The command syntax, listed in the rejection of a malformed command.
const USAGE: &str = "`enqueue QUEUE PAYLOAD [DELAY-MS]`, `dequeue QUEUE [VISIBILITY-MS]`, `ack QUEUE ID DELIVERY`, \
    `extend QUEUE ID DELIVERY VISIBILITY-MS`, `return QUEUE ID DELIVERY`, `revive QUEUE ID`, `forget QUEUE ID`, \
    `configure QUEUE DELIVERIES VISIBILITY-MS`";

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Command<'text> {
    queue: Word<'text>,
    action: Action<'text>,
}

#[derive(Debug, PartialEq, Eq)]
enum Action<'text> {
    Enqueue { payload: Word<'text>, delay_ms: u64 },
    Dequeue { visibility_ms: Option<u64> },
    Acknowledge { id: u64, delivery: u64 },
    Extend { id: u64, delivery: u64, visibility_ms: u64 },
    Return { id: u64, delivery: u64 },
    ResolveDeadLetter { id: u64, discard: bool },
    Configure { deliveries_max: u64, visibility_ms: u64 },
}

impl<'text> Command<'text> {
    pub(crate) fn parse(line: &'text [u8]) -> Result<Self, String> {
        let words = words::split(line)?;
        let [verb, queue, parameters @ ..] = words.as_slice() else {
            let verb = words.first().map(|verb| &**verb).unwrap_or_default();
            return Err(unknown_command_error(verb));
        };
        let action = match (&**verb, parameters) {
            (b"enqueue", [payload]) => Action::Enqueue { payload: parse_payload(payload)?, delay_ms: 0 },
            (b"enqueue", [payload, delay]) => {
                Action::Enqueue { payload: parse_payload(payload)?, delay_ms: parse_duration(delay)? }
            }
            (b"dequeue", []) => Action::Dequeue { visibility_ms: None },
            (b"dequeue", [visibility]) => {
                Action::Dequeue { visibility_ms: Some(parse_duration(visibility)?) }
            }
            (b"ack", [id, delivery]) => {
                Action::Acknowledge { id: parse_number(id)?, delivery: parse_number(delivery)? }
            }
            (b"extend", [id, delivery, visibility]) => Action::Extend {
                id: parse_number(id)?,
                delivery: parse_number(delivery)?,
                visibility_ms: parse_duration(visibility)?,
            },
            (b"return", [id, delivery]) => {
                Action::Return { id: parse_number(id)?, delivery: parse_number(delivery)? }
            }
            (b"revive", [id]) => Action::ResolveDeadLetter { id: parse_number(id)?, discard: false },
            (b"forget", [id]) => Action::ResolveDeadLetter { id: parse_number(id)?, discard: true },
            (b"configure", [deliveries, visibility]) => Action::Configure {
                deliveries_max: deliveries_max(deliveries)?,
                visibility_ms: parse_duration(visibility)?,
            },
            _ => return Err(unknown_command_error(verb)),
        };
        check_name(queue)?;
        Ok(Self { queue: queue.clone(), action })
    }

    pub(crate) fn name(&self) -> &[u8] {
        &self.queue
    }

    pub(crate) fn apply(&self, queues: &mut Queues<'_>) -> Result<String, String> {
        let name = &*self.queue;
        match &self.action {
            Action::Enqueue { payload, delay_ms } => {
                return Ok(queues.enqueue(name, payload, *delay_ms).to_string());
            }
            Action::Dequeue { visibility_ms } => {
                let delivered = queues.dequeue(name, *visibility_ms);
                let line = delivered.map(|(id, receipt, message)| {
                    format!("{id} {receipt} {}", format_word(&message.payload))
                });
                return Ok(line.unwrap_or_default());
            }
            Action::Acknowledge { id, delivery } => queues.acknowledge(name, *id, *delivery)?,
            Action::Extend { id, delivery, visibility_ms } => {
                return Ok(queues.extend(name, *id, *delivery, *visibility_ms)?.to_string());
            }
            Action::Return { id, delivery } => queues.return_message(name, *id, *delivery)?,
            Action::ResolveDeadLetter { id, discard } => queues.resolve_dead_letter(name, *id, *discard)?,
            Action::Configure { deliveries_max, visibility_ms } => {
                let mut record = queues.record(name);
                (record.deliveries_max, record.visibility_ms) = (*deliveries_max, *visibility_ms);
                queues.put_record(name, &record);
            }
        }
        Ok("ok".to_owned())
    }
}

fn unknown_command_error(verb: &[u8]) -> String {
    format!("unknown command `{}`, or wrong arguments; expected one of {USAGE}", format_word(verb))
}

fn parse_duration(word: &[u8]) -> Result<u64, String> {
    let milliseconds = parse_number(word)?;
    if (DURATION_MS_MIN..=DURATION_MS_MAX).contains(&milliseconds) {
        return Ok(milliseconds);
    }
    Err(format!(
        "a duration must be from {DURATION_MS_MIN} to {DURATION_MS_MAX} milliseconds, not {milliseconds}"
    ))
}

fn deliveries_max(word: &[u8]) -> Result<u64, String> {
    match parse_number(word)? {
        deliveries @ 1..=DELIVERIES_MAX => Ok(deliveries),
        deliveries => {
            Err(format!("a message may be delivered from 1 to {DELIVERIES_MAX} times, not {deliveries}"))
        }
    }
}

fn parse_payload<'text>(word: &Word<'text>) -> Result<Word<'text>, String> {
    match word.len() {
        0..=PAYLOAD_BYTES_MAX => Ok(word.clone()),
        bytes => Err(format!("the payload has {bytes} bytes; the limit is {PAYLOAD_BYTES_MAX}")),
    }
}

pub(crate) fn check_name(name: &[u8]) -> Result<(), String> {
    match name.len() {
        0 => Err("a name must not be empty".into()),
        1..=NAME_BYTES_MAX => Ok(()),
        bytes => Err(format!("the name has {bytes} bytes; the limit is {NAME_BYTES_MAX}")),
    }
}
