//! A memory machine that makes payouts through the endpoint `payments`, and keeps a note for each end user.
//!
//! | Request | Reply and effect |
//! | --- | --- |
//! | command `pay ID DELAY_MS [KEY]` | Posts the ID, at once or from a timer, with this idempotency key. Ignores a known ID. |
//! | command `spin ROUNDS` | Only uses fuel, which makes the log slow to replay. |
//! | query `payouts` | A line `ID STATE` for each payout. The state is `pending`, `unknown`, or the response's body. |
//! | query `version` | `version-0`, which tests patch in the component |
//! | a user's command | Becomes the user's note. |
//! | a user's query | `{"subject":SUBJECT,"note":NOTE}` |

use quorate_guest::{
    Answer, Context, Host, MemoryAnswers, MemoryMachine, MemoryTimers, Message, MessageOutcome, Rejection,
    Reply, SnapshotReader, SnapshotWriter,
};
use std::{
    collections::BTreeMap,
    hint::black_box,
    io::{self, BufRead, Write},
};

/// Single lines of text, under the keys `state/ID`, `key/ID` and `note/SUBJECT`.
struct Payouts(BTreeMap<String, String>);

fn subject(host: &Host) -> Option<String> {
    let user = host.caller().filter(|caller| caller.role == "user")?;
    user.name.rsplit(':').next().map(str::to_owned)
}

fn number(text: &str) -> Result<u64, Rejection> {
    text.parse().map_err(|_| "invalid number".into())
}

impl Payouts {
    fn pay(&mut self, context: &Context, id: u64, delay_ms: u64, key: Option<&str>) {
        if self.0.contains_key(&format!("state/{id}")) {
            return;
        }
        self.0.insert(format!("state/{id}"), "pending".to_owned());
        self.0.extend(key.map(|key| (format!("key/{id}"), key.to_owned())));
        if delay_ms == 0 {
            self.call(context, id);
        } else {
            context.set_timer(id, context.time_ms() + delay_ms);
        }
    }

    fn call(&mut self, context: &Context, id: u64) {
        let key = self.0.remove(&format!("key/{id}"));
        let header = key.map(|key| format!(r#""Idempotency-Key":"{key}""#)).unwrap_or_default();
        let head = format!(r#"{{"method":"POST","path":"/","headers":{{{header}}}}}"#);
        context.send(&Message {
            to: "endpoint:payments".to_owned(),
            command: format!("{head}\n{id}").into(),
            tag: format!("state/{id}").into(),
            ..Message::default()
        });
    }
}

impl MemoryMachine for Payouts {
    fn new() -> Self {
        Self(BTreeMap::new())
    }

    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        let command = String::from_utf8_lossy(command);
        match (subject(context), &command.split_whitespace().collect::<Vec<_>>()[..]) {
            (Some(subject), [note]) => drop(self.0.insert(format!("note/{subject}"), (*note).to_owned())),
            (None, ["pay", id, delay_ms, key @ ..]) => {
                self.pay(context, number(id)?, number(delay_ms)?, key.first().copied());
            }
            (None, ["spin", rounds]) => {
                (0..number(rounds)?).fold(1, |value, round| black_box(round / (value | 1)));
            }
            _ => return Err("unknown command".into()),
        }
        Ok("ok".into())
    }

    fn query(&self, host: &Host, request: &[u8]) -> Result<Reply, Rejection> {
        match (subject(host), request) {
            (Some(subject), _) => {
                let note = self.0.get(&format!("note/{subject}")).map_or("", String::as_str);
                Ok(format!(r#"{{"subject":"{subject}","note":"{note}"}}"#).into())
            }
            (None, b"version") => Ok(black_box("version-0").into()),
            (None, b"payouts") => {
                let lines = self
                    .0
                    .iter()
                    .filter_map(|(key, state)| Some(format!("{} {state}\n", key.strip_prefix("state/")?)));
                Ok(lines.collect::<String>().into())
            }
            _ => Err("unknown query".into()),
        }
    }

    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        self.0.iter().try_for_each(|(key, value)| writeln!(snapshot, "{key} {value}"))
    }

    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        let mut payouts = Self::new();
        for line in snapshot.lines() {
            payouts.0.extend(line?.split_once(' ').map(|(key, value)| (key.to_owned(), value.to_owned())));
        }
        Ok(payouts)
    }
}

impl MemoryTimers for Payouts {
    fn fired(&mut self, context: &Context, id: u64) -> Result<(), Rejection> {
        self.call(context, id);
        Ok(())
    }
}

impl MemoryAnswers for Payouts {
    fn answered(&mut self, _: &Context, answer: &Answer) -> Result<(), Rejection> {
        let state = self.0.entry(String::from_utf8_lossy(&answer.tag).into_owned()).or_default();
        *state = match &answer.outcome {
            _ if state != "pending" => "answered twice".to_owned(),
            MessageOutcome::Reply(text) | MessageOutcome::Rejection(text) => {
                String::from_utf8_lossy(text).lines().last().unwrap_or_default().to_owned()
            }
            other => format!("{other:?}").to_lowercase(),
        };
        Ok(())
    }
}

quorate_guest::export_memory_machine!(Payouts, timers, answers, user);
