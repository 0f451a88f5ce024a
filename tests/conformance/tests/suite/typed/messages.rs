//! Tests the messages, HTTP calls and callbacks of typed plugins. The receiver is the Rust probe.

use super::probe::{Probe, assert_same, request, result};
use bytes::Bytes;
use quorate_replica::ports::{ANSWER_BYTES_MAX, GroupInfo};
use quorate_replica::{MessageOutcome, OutcomeKind};
use quorate_script::{GroupSetup, Message, MessagePattern, ScriptGroups};
use quorate_types::GroupId;
use serde_json::{Value, json};

const SENDER: usize = 0;
const RECEIVER: usize = 1;
const ROUTE: &str = "ré";

struct Pair(ScriptGroups);

impl Pair {
    fn new(probe: &Probe) -> Self {
        let setup = |id, name: &str, probe: &Probe| {
            GroupSetup::new(GroupInfo { id: GroupId(id), name: name.parse().unwrap() }, probe.subject.clone())
        };
        let setups = [setup(7, "acme/east", probe), setup(8, "acme/west", &Probe::start("rust").unwrap())];
        Self(ScriptGroups::new(&setups).unwrap())
    }

    fn command(&mut self, method: &str, args: &Value) -> Value {
        result(&self.0.owner(SENDER, b"").apply_entry(vec![request(method, args)]).unwrap()[0])
    }

    fn forward(&mut self, id: &str, kind: &str, mut args: Value) {
        for (name, value) in [("route", ROUTE), ("id", id), ("group", "west"), ("kind", kind)] {
            args[name] = value.into();
        }
        self.command("forward", &args);
    }

    /// Gives an outcome to the oldest message, and returns the message.
    fn answer(&mut self, kind: OutcomeKind, payload: impl Into<Bytes>) -> Message {
        let message = self.0.find_message(SENDER, &MessagePattern::default()).unwrap();
        let outcome = MessageOutcome { kind: kind.into(), payload: payload.into() };
        let call = self.0.answer(&message, &outcome).unwrap();
        self.0.check_answered(&message, call.as_ref()).unwrap();
        message
    }

    /// Delivers messages and runs callbacks, including their first retry.
    fn settle(&mut self) {
        for delay_ms in [10, 10, 1000, 10] {
            while let Some(message) = self.0.next_message(0).unwrap() {
                let (_, outcome) = self.0.deliver(&message).unwrap();
                self.answer(outcome.kind(), outcome.payload);
            }
            self.0.advance_time(delay_ms).unwrap();
        }
    }

    fn row(&mut self, group: usize, route: &str, name: &str, number: u64) -> Value {
        let query = request("get", &json!({"route": route, "name": name, "number": number}));
        result(&self.0.owner(group, b"").query(&query).unwrap())["value"].clone()
    }

    /// Returns the text that the first attempt of a callback has stored.
    fn outcome(&mut self, id: &str) -> Value {
        self.row(SENDER, ROUTE, id, 1)
    }
}

pub(super) fn calls_another_plugin_through_its_stub(probe: &mut Probe) {
    let mut pair = Pair::new(probe);
    for (id, amount) in [("chain", 1), ("negative", -2), ("retry", 13)] {
        pair.forward(id, "add", json!({"amount": amount}));
    }
    pair.forward("trap", "crash", json!({}));
    pair.forward("ké", "fill", json!({}));
    pair.settle();
    assert_eq!(pair.outcome("chain"), "applied 1");
    assert_eq!(pair.command("add", &json!({"name": "chain+", "amount": 0})), 1);
    assert_eq!(pair.outcome("negative"), "rejected NEGATIVE -2");
    assert_eq!(pair.outcome("trap"), "rejected $TRAPPED");
    assert_eq!(pair.outcome("retry"), Value::Null);
    assert_eq!(pair.row(SENDER, ROUTE, "retry", 2), "applied 13");
    assert_eq!(pair.row(RECEIVER, "ké", "sent", 0), ROUTE);

    let vectors: Value = serde_json::from_str(include_str!("../../../../typed/vectors.json")).unwrap();
    for (id, vector) in vectors["valid"].as_array().unwrap().iter().enumerate() {
        let values = json!({vector["field"].as_str().unwrap(): vector["json"]});
        pair.forward(&id.to_string(), "echo", json!({"values": values}));
        pair.settle();
        let expected = format!("applied {}", vector["native"].as_str().unwrap());
        assert_eq!(pair.outcome(&id.to_string()), expected, "{vector}");
    }
}

pub(super) fn stores_every_outcome_and_passes_it_to_the_callback(probe: &mut Probe) {
    let mut pair = Pair::new(probe);
    let outcomes: [(_, &[u8], _); 8] = [
        (OutcomeKind::Unknown, b"", "unknown"),
        (OutcomeKind::Reply, b"not JSON", "applied"),
        (OutcomeKind::LongReply, b"", "applied"),
        (OutcomeKind::Refused, b"", "rejected $REFUSED"),
        (OutcomeKind::Rejection, br#"{"code":"NEWER","message":"m","data":1}"#, "rejected NEWER"),
        (OutcomeKind::Rejection, br#"{"code":1,"message":"m"}"#, "rejected $UNTYPED"),
        (OutcomeKind::Rejection, &vec![0xff; ANSWER_BYTES_MAX], "rejected $UNTYPED"),
        (OutcomeKind::Rejection, &vec![b'['; ANSWER_BYTES_MAX], "rejected $UNTYPED"),
    ];
    for (id, (kind, payload, expected)) in outcomes.into_iter().enumerate() {
        let id = id.to_string();
        pair.forward(&id, "crash", json!({}));
        let tag = pair.answer(kind, payload.to_vec()).pending.sent.tag;
        assert_same(
            &serde_json::from_slice(&tag).unwrap(),
            &json!({"method": "crashDone", "args": {"id": id}}),
        );

        let sender = pair.0.owner(SENDER, b"");
        let applied = sender.replica().applied();
        let key =
            [b"\xfe\x01", format!("{ROUTE}\0\x01\x02$answer.{}.0\0\x01", applied.index).as_bytes()].concat();
        let header = [&applied.time_ms.to_be_bytes()[..], &[0; 5], &[kind as u8]].concat();
        let stored = [&header[..], &u32::try_from(tag.len()).unwrap().to_be_bytes(), &tag, payload].concat();
        assert!(sender.pairs()[&key[..]] == stored, "{id}");
        pair.settle();
        assert_eq!(pair.outcome(&id), expected, "{id}");
    }

    let call =
        json!({"route": ROUTE, "id": "h", "endpoint": "pay", "method": "PUT", "path": "/a?b", "body": "é\n"});
    pair.command("fetch", &call);
    let response = "{\"status\":402,\"headers\":{\"content-type\":\"text/plain\"}}\nnö\nfunds";
    let sent = pair.answer(OutcomeKind::Reply, response).pending.sent;
    let (head, body) = str::from_utf8(&sent.command).unwrap().split_once('\n').unwrap();
    assert_eq!((&*sent.destination, sent.key.len(), body), ("endpoint:pay", 0, "é\n"));
    let expected = json!({"method": "PUT", "path": "/a?b", "headers": {"x-probe": "h"}});
    assert_same(&serde_json::from_str(head).unwrap(), &expected);
    pair.settle();
    assert_eq!(pair.outcome("h"), "applied 402 text/plain nö\nfunds");
}
