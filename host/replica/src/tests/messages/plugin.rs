//! A plugin that sends messages, and keeps a history of its successful calls.
//!
//! | Command | Effect |
//! | --- | --- |
//! | `send ORIGIN GROUP COUNT BYTES [TAG]` | Sends `COUNT` commands of `BYTES` each. |
//! | `reject …` | Sends like `send`, and then rejects. |
//! | `arm` | Sets a timer that sends the maximum for one call. |
//! | `reply BYTES` | Replies with that many bytes. |
//!
//! An answer with the tag `fail` is rejected, and one with the tag `send` sends. A query returns the history.

use crate::{
    MessageAnswer, Overlay,
    ports::{
        Call, CallFailure, Callback, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent, Outcome,
        Plugin, SentMessage, StoreView,
    },
};
use bytes::Bytes;
use quorate_types::{MachineKind, Position};
use std::{
    io::{Read, Write},
    sync::Arc,
};

const HISTORY: &[u8] = b"history";

pub(super) struct SendingPlugin {
    pub(super) kind: MachineKind,
    pub(super) has_answers: bool,
}

impl Plugin for SendingPlugin {
    fn kind(&self) -> MachineKind {
        self.kind
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn has_timers(&self) -> bool {
        true
    }

    fn has_answers(&self) -> bool {
        self.has_answers
    }

    fn start(&self, _: &GroupInfo, _: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(Sender((self.kind == MachineKind::Memory).then(Vec::new))))
    }
}

/// Holds the history of a memory machine.
struct Sender(Option<Vec<u8>>);

impl Sender {
    fn run(&mut self, command: &str, mut store: Overlay) -> (Call, Overlay) {
        let words: Vec<&str> = command.split(' ').collect();
        let mut call = Call::from_outcome(Outcome::Reply(command.to_owned().into()));
        match words[..] {
            ["send" | "reject", origin, group, count, bytes, ref tag @ ..] => {
                let message = SentMessage {
                    origin: origin.to_owned().into(),
                    destination: group.to_owned(),
                    key: Bytes::new(),
                    command: vec![0; bytes.parse().unwrap()].into(),
                    tag: tag.concat().into(),
                };
                call.messages = vec![message; count.parse().unwrap()];
            }
            ["arm"] => call.timers = [(0, Some(0))].into(),
            ["reply", bytes] => call.outcome = Outcome::Reply(vec![0; bytes.parse().unwrap()].into()),
            _ => {}
        }
        let line = format!("{} ", words[0]).into_bytes();
        match &mut self.0 {
            _ if words[0] == "reject" => call.outcome = Outcome::Rejection("no".into()),
            Some(history) => history.extend(line),
            None => {
                let history = store.get(HISTORY).unwrap().unwrap_or_default();
                store.put(HISTORY.into(), [&history[..], &line].concat().into()).unwrap();
            }
        }
        (call, store)
    }
}

impl Instance for Sender {
    fn apply(&mut self, _: Position, command: &Bytes, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        Ok(self.run(&String::from_utf8_lossy(command), store))
    }

    fn fired(&mut self, _: Position, _: u64, store: Overlay) -> Result<(Call, Overlay), HostFault> {
        Ok(self.run("send a west 16 65500", store))
    }

    fn answered(
        &mut self,
        _: Position,
        answer: &MessageAnswer,
        store: Overlay,
    ) -> Result<(Call, Overlay), HostFault> {
        let command = match &answer.tag[..] {
            b"fail" => "reject",
            b"send" => "send a west 1 1",
            _ => answer.kind().name(),
        };
        Ok(self.run(command, store))
    }

    fn query(&mut self, _: Position, _: &Bytes, store: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        let history = self.0.clone().map(Bytes::from).or(store.get(HISTORY)?);
        Ok(Call::from_outcome(Outcome::Reply(history.unwrap_or_default())))
    }

    fn save(
        &mut self,
        _: Position,
        mut sink: Box<dyn Write + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        Ok(Ok(sink.write_all(self.0.as_ref().unwrap())?))
    }

    fn load(
        &mut self,
        _: Position,
        mut source: Box<dyn Read + Send>,
    ) -> Result<Result<(), CallFailure>, HostFault> {
        source.read_to_end(self.0.as_mut().unwrap())?;
        Ok(Ok(()))
    }

    fn lifecycle(
        &mut self,
        _: Position,
        _: &LifecycleEvent,
        _: Arc<dyn StoreView>,
    ) -> Result<Callback, HostFault> {
        Ok(Callback::default())
    }
}
