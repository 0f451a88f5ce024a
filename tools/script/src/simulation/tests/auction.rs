//! A typed plugin in native code, whose lots pass through a sequence of checks. It can have one flaw, which marks a
//! lot as broken.

use super::plugin::{Applied, Completed, method, object, rejection, reply};
use bytes::Bytes;
use quorate_replica::ports::{
    Call, Callback, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent, Plugin, SentMessage,
    StoreView,
};
use quorate_replica::{MessageAnswer, Overlay};
use quorate_types::{ExecutionVersion, MachineKind, Position};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::sync::Arc;

/// The time from a lot's opening to its reminder, which only the scheduled call records.
const REMINDER_MS: u64 = 777;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Auction {
    Correct,
    /// Opens every twentieth price wrongly.
    Rounds,
    /// Accepts a bid of exactly the current price, unless that is small.
    AcceptsEqualBid,
    /// Accepts a bid at exactly the time that the row has as its end.
    AcceptsLateBid,
    /// Mishandles a bid at exactly the due time of the reminder.
    RacesWithReminder,
    /// Ships a lot while the message for its payment is pending.
    ShipsUnpaid,
    /// Mishandles the last of six steps, each of which needs the one before.
    RefundsWrongly,
    /// Opens the eighth equal lot in a row wrongly, unless its price is small.
    MiscountsCopies,
}

fn description() -> Value {
    let (text, integer) = (json!({"type": "string"}), json!({"type": "integer"}));
    let up_to = |max: u64| json!({"type": "integer", "minimum": 1, "maximum": max});
    let formatted = |format: &str| json!({"type": "string", "format": format});
    let rows = json!({"type": "array", "items": object(json!({"value": object(json!({"broken": {}}))}))});
    let payment = method(json!({"lot": text, "amount": up_to(2_000_000)}), "null");
    let every_type = json!({
        "bounded": {"type": "integer", "minimum": -7, "maximum": 3_000_000_000_u64},
        "even": {"type": "integer", "minimum": 3, "maximum": 999, "multipleOf": 2},
        "unbounded": integer,
        "int64": formatted("int64"),
        "uint64": formatted("uint64"),
        "decimal": {"type": "string", "format": "decimal", "minimum": 0.5, "maximum": 5000},
        "float": {"type": "number", "exclusiveMinimum": 0, "maximum": 0.001},
        "time": formatted("date-time"),
        "text": {"type": "string", "maxLength": 50},
        "list": {"type": "array", "items": up_to(1000), "maxItems": 30, "uniqueItems": true},
    });
    json!({
        "format": 1,
        "stateVersion": 0,
        "commands": {
            "open": method(json!({"price": up_to(1_000_000), "length": up_to(3600)}), "string"),
            "bid": payment,
            "close": method(json!({"lot": text}), "null"),
            "pay": payment,
            "ship": method(json!({"lot": text}), "null"),
            "refund": payment,
            "note": method(every_type, "null"),
        },
        "queries": {"intact": method(json!({"rows": rows}), "boolean")},
        "tables": {"lots": {"key": text, "row": {}}},
    })
}

fn row_key(lot: &str) -> Bytes {
    [b"\xfe\x01\0\x01\x01lots\0\x01\x02", lot.as_bytes(), b"\0\x01"].concat().into()
}

fn read(store: &mut Overlay, lot: &str) -> Option<Value> {
    Some(serde_json::from_slice(&store.get(&row_key(lot)).ok()??).unwrap())
}

impl Auction {
    fn open(self, at: Position, args: &Value, store: &mut Overlay) -> Call {
        // It changes whenever shrinking removes an earlier step.
        let lot = format!("{}.{}", at.index, at.ordinal);
        let (price, length) = (args["price"].as_u64().unwrap(), args["length"].as_u64().unwrap());
        let (copy, earlier) = (args.to_string(), store.get(b"copies").unwrap().unwrap_or_default());
        let copies = if earlier.starts_with(copy.as_bytes()) { earlier.len() / copy.len() + 1 } else { 1 };
        store.put("copies".into(), copy.repeat(copies).into()).unwrap();
        let row = json!({
            "state": "open",
            "price": price,
            "endsAt": at.time_ms + 1_013 * length,
            "broken": self == Self::Rounds && price % 20 == 13 || self == Self::MiscountsCopies && copies == 8 && price > 100,
        });
        store.put(row_key(&lot), row.to_string().into()).unwrap();
        let request = json!({"method": "remind", "args": {"lot": lot}}).to_string();
        let call = [&(at.time_ms + REMINDER_MS).to_be_bytes()[..], &[0; 4], request.as_bytes()].concat();
        store.put(reminder_key(&lot), call.into()).unwrap();
        reply(&lot.into())
    }

    /// Returns `None` to reject the command.
    fn advance(self, now_ms: u64, request: &Value, store: &mut Overlay) -> Option<Call> {
        let (lot, amount) = (request["args"]["lot"].as_str()?, request["args"]["amount"].as_u64());
        let (mut row, mut call) = (read(store, lot)?, reply(&Value::Null));
        let (price, ends_ms) = (row["price"].as_u64(), row["endsAt"].as_u64()?);
        let (state, is_broken) = match (request["method"].as_str()?, row["state"].as_str()?) {
            ("bid", "open" | "wanted") => {
                let is_equal = self == Self::AcceptsEqualBid && amount == price && price > Some(1_000);
                let is_late = self == Self::AcceptsLateBid && now_ms == ends_ms;
                if (amount <= price && !is_equal) || (now_ms >= ends_ms && !is_late) {
                    return None;
                }
                let is_due = store.get(&reminder_key(lot)).unwrap()?.starts_with(&now_ms.to_be_bytes());
                ("wanted", is_equal || is_late || (self == Self::RacesWithReminder && is_due))
            }
            ("close", "wanted") if now_ms >= ends_ms => ("closed", false),
            ("pay", "closed") if amount == price => {
                call.messages.push(SentMessage {
                    destination: "endpoint:bank".into(),
                    command: json!({"method": "POST", "path": "/", "json": {"lot": lot}}).to_string().into(),
                    tag: lot.to_owned().into(),
                    ..SentMessage::default()
                });
                ("paying", false)
            }
            ("ship", "paying") if self == Self::ShipsUnpaid => ("shipped", true),
            ("ship", "paid") => ("shipped", false),
            ("refund", "shipped") if amount == price => ("refunded", self == Self::RefundsWrongly),
            _ => return None,
        };
        row["state"] = state.into();
        row["price"] = amount.or(price).into();
        row["broken"] = (is_broken || row["broken"] == true).into();
        store.put(row_key(lot), row.to_string().into()).unwrap();
        Some(call)
    }
}

fn reminder_key(lot: &str) -> Bytes {
    [b"\xfe\x01\0\x01\x02", lot.as_bytes(), b"\0\x01"].concat().into()
}

impl Plugin for Auction {
    fn kind(&self) -> MachineKind {
        MachineKind::Store
    }

    fn execution(&self) -> ExecutionVersion {
        ExecutionVersion::V2
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn has_answers(&self) -> bool {
        true
    }

    fn start(&self, _: &GroupInfo, _: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(*self))
    }
}

impl Instance for Auction {
    fn apply(&mut self, at: Position, command: &Bytes, mut store: Overlay) -> Applied {
        let request: Value = serde_json::from_slice(command).unwrap();
        let call = match request["method"].as_str().unwrap() {
            "open" => self.open(at, &request["args"], &mut store),
            "note" => reply(&Value::Null),
            _ => self.advance(at.time_ms, &request, &mut store).unwrap_or_else(rejection),
        };
        Ok((call, store))
    }

    fn answered(&mut self, _: Position, answer: &MessageAnswer, mut store: Overlay) -> Applied {
        let lot = str::from_utf8(&answer.tag).unwrap();
        let mut row = read(&mut store, lot).unwrap();
        row["state"] = "paid".into();
        store.put(row_key(lot), row.to_string().into()).unwrap();
        Ok((reply(&Value::Null), store))
    }

    fn query(&mut self, _: Position, request: &Bytes, _: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        let request: Value = serde_json::from_slice(request).unwrap();
        let is_intact = |rows: &Vec<Value>| rows.iter().all(|row| row["value"]["broken"] == false).into();
        Ok(reply(&request["args"]["rows"].as_array().map_or_else(description, is_intact)))
    }

    fn save(&mut self, _: Position, _: Box<dyn Write + Send>) -> Completed {
        Ok(Ok(()))
    }

    fn load(&mut self, _: Position, _: Box<dyn Read + Send>) -> Completed {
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
