//! A typed plugin in native code, which issues tickets and pays for them. It can have one flaw.

use bytes::Bytes;
use quorate_replica::ports::{
    Call, CallFailure, Callback, GroupInfo, GroupLimits, HostFault, Instance, LifecycleEvent, Outcome,
    Plugin, SentMessage, StoreView, Trap, TrapKind,
};
use quorate_replica::{MessageAnswer, OutcomeKind, Overlay};
use quorate_types::{ExecutionVersion, MachineKind, Position};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::sync::Arc;

pub(super) type Applied = Result<(Call, Overlay), HostFault>;
pub(super) type Completed = Result<Result<(), CallFailure>, HostFault>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tickets {
    Correct,
    RedeemsTwice,
    Traps,
    MisspellsGroup,
    Loops,
    FailsOnUnknown,
    LeavesFailingCall,
    /// Correct, except after an upgrade with a pending message.
    RenamesTag,
    /// Like `RedeemsTwice`, but declares `access`.
    ForUsers,
}

pub(super) fn object(fields: Value) -> Value {
    let names = json!(Vec::from_iter(fields.as_object().unwrap().keys()));
    Value::from_iter([("type", "object".into()), ("required", names), ("properties", fields)])
}

pub(super) fn method(fields: Value, result: &str) -> Value {
    json!({"args": object(fields), "result": {"type": result}})
}

fn description(plugin: Tickets) -> Value {
    let seat = json!({"type": "string", "pattern": "^[A-Z][0-9]$"});
    let rows = json!({"type": "array", "items": object(json!({"value": {"type": "integer"}}))});
    let mut description = json!({
        "format": 1,
        "stateVersion": 0,
        "commands": {
            "ticket": method(json!({"seat": seat}), "string"),
            "redeem": method(json!({"seat": seat, "ticket": {"type": "string"}}), "null"),
            "pay": method(json!({"note": {"type": ["string", "null"]}}), "null"),
            "closed": method(json!({}), "null"),
        },
        "queries": {"once": method(json!({"rows": rows}), "boolean")},
        "tables": {"uses": {"key": {"type": "string"}, "row": {"type": "integer"}}},
    });
    if plugin == Tickets::ForUsers {
        for (name, access) in
            [("ticket", &["token", "user"][..]), ("redeem", &["user"]), ("closed", &["group"])]
        {
            description["commands"][name]["access"] = json!(access);
        }
    }
    description
}

pub(super) fn reply(result: &Value) -> Call {
    Call::from_outcome(Outcome::Reply(result.to_string().into()))
}

pub(super) fn rejection() -> Call {
    Call::from_outcome(Outcome::Rejection(r#"{"code":"NO","message":"no"}"#.into()))
}

impl Tickets {
    fn tag(self) -> Bytes {
        Bytes::from(if self == Self::RenamesTag { "renamed" } else { "paid" })
    }

    fn send(self, destination: &str, command: &Bytes) -> Call {
        let sent = SentMessage {
            destination: destination.into(),
            command: command.clone(),
            tag: self.tag(),
            ..SentMessage::default()
        };
        Call { messages: vec![sent], ..reply(&Value::Null) }
    }
}

impl Plugin for Tickets {
    fn kind(&self) -> MachineKind {
        MachineKind::Store
    }

    fn execution(&self) -> ExecutionVersion {
        ExecutionVersion::V2
    }

    fn has_lifecycle(&self) -> bool {
        false
    }

    fn imports_user(&self) -> bool {
        *self == Self::ForUsers
    }

    fn has_answers(&self) -> bool {
        true
    }

    fn start(&self, _: &GroupInfo, _: &GroupLimits) -> Result<Box<dyn Instance>, HostFault> {
        Ok(Box::new(*self))
    }
}

impl Instance for Tickets {
    fn apply(&mut self, at: Position, command: &Bytes, mut store: Overlay) -> Applied {
        let request: Value = serde_json::from_slice(command).unwrap();
        let args = &request["args"];
        let key = |ticket: &Value| {
            Bytes::from(
                [
                    b"\xfe\x01\0\x01\x01uses\0\x01\x02".as_slice(),
                    format!("{}{ticket}\0\x01", args["seat"]).as_bytes(),
                ]
                .concat(),
            )
        };
        let call = match (request["method"].as_str().unwrap(), *self) {
            ("ticket", _) => {
                // It changes whenever shrinking removes an earlier step.
                let ticket = json!(format!("{}.{}", at.index, at.ordinal));
                store.put(key(&ticket), "0".into()).unwrap();
                reply(&ticket)
            }
            ("redeem", _) => {
                let uses = match store.get(&key(&args["ticket"])).unwrap() {
                    Some(uses) if uses == "0" => "1",
                    Some(_) if matches!(self, Self::RedeemsTwice | Self::ForUsers) => "2",
                    _ => return Ok((rejection(), store)),
                };
                store.put(key(&args["ticket"]), uses.into()).unwrap();
                reply(&Value::Null)
            }
            ("pay", Self::Traps) if args["note"].is_null() => Call::from_outcome(Outcome::Trapped(Trap {
                kind: TrapKind::Instruction,
                message: "no note".into(),
            })),
            ("pay", Self::MisspellsGroup) => self.send("tikets", command),
            ("pay", Self::Loops) => self.send("tickets", command),
            ("pay", Self::LeavesFailingCall) => {
                let call = [&[0; 8][..], &9_u32.to_be_bytes(), br#"{"method":"remind","args":{}}"#].concat();
                store.put(Bytes::from_static(b"\xfe\x01\0\x01\x02id\0\x01"), call.into()).unwrap();
                reply(&Value::Null)
            }
            ("pay", _) => self.send("endpoint:bank", &r#"{"method":"POST","path":"/pay"}"#.into()),
            _ => rejection(),
        };
        Ok((call, store))
    }

    fn answered(&mut self, _: Position, answer: &MessageAnswer, store: Overlay) -> Applied {
        let fails = answer.tag != self.tag()
            || (*self == Self::FailsOnUnknown && answer.kind() == OutcomeKind::Unknown);
        Ok((if fails { rejection() } else { reply(&Value::Null) }, store))
    }

    fn query(&mut self, _: Position, request: &Bytes, _: Arc<dyn StoreView>) -> Result<Call, HostFault> {
        let request: Value = serde_json::from_slice(request).unwrap();
        // A row with undeclared fields is invalid too.
        let is_valid = |row: &Value| [json!({"value": 0}), json!({"value": 1})].contains(row);
        Ok(reply(
            &request["args"]["rows"]
                .as_array()
                .map_or_else(|| description(*self), |rows| rows.iter().all(is_valid).into()),
        ))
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
