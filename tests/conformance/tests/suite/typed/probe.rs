//! Runs the probe, a typed plugin for testing an SDK, on a replica with the default limits.

use crate::components::component_unless_skipped;
use bytes::Bytes;
use quorate_replica::ports::{Call, Outcome};
use quorate_script::{PluginUnderTest, ScriptReplica, same_json};
use serde_json::{Value, json};

pub(crate) struct Probe {
    pub(crate) language: &'static str,
    pub(crate) subject: PluginUnderTest,
    pub(crate) replica: ScriptReplica,
}

impl Probe {
    /// Returns `None` if the language is skipped.
    pub(crate) fn start(language: &'static str) -> Option<Self> {
        Self::start_plugin(language, &format!("probe-{language}"))
    }

    /// Like [`Self::start`], for another typed plugin.
    pub(crate) fn start_plugin(language: &'static str, name: &str) -> Option<Self> {
        let toolchain = if language == "typescript" { "js" } else { language };
        let subject = component_unless_skipped(toolchain, name)?;
        let replica =
            ScriptReplica::new(subject.plugin.clone(), subject.digest, subject.limits.clone()).unwrap();
        Some(Self { language, subject, replica })
    }

    pub(crate) fn apply(&mut self, request: impl Into<Bytes>) -> Call {
        self.replica.apply_entry(vec![request.into()]).unwrap().remove(0)
    }

    /// Applies a command that must succeed, and returns its result.
    #[track_caller]
    pub(crate) fn command(&mut self, method: &str, args: &Value) -> Value {
        result(&self.apply(request(method, args)))
    }

    /// Runs a query that must succeed, and returns its result.
    #[track_caller]
    pub(crate) fn query(&mut self, method: &str, args: &Value) -> Value {
        result(&self.replica.query(&request(method, args)).unwrap())
    }
}

pub(crate) fn request(method: &str, args: &Value) -> Bytes {
    json!({"method": method, "args": args}).to_string().into()
}

#[track_caller]
pub(crate) fn result(call: &Call) -> Value {
    let Outcome::Reply(bytes) = &call.outcome else { panic!("expected a reply: {call:?}") };
    serde_json::from_slice(bytes).unwrap()
}

#[track_caller]
pub(crate) fn rejection(call: &Call) -> Value {
    let Outcome::Rejection(bytes) = &call.outcome else { panic!("expected a rejection: {call:?}") };
    serde_json::from_slice(bytes).unwrap()
}

/// The events of a call, each as `[TOPIC, PAYLOAD]`.
pub(crate) fn events(call: &Call) -> Vec<Value> {
    let payload = |bytes| serde_json::from_slice::<Value>(bytes).unwrap();
    call.events.iter().map(|event| json!([*event.topic, payload(&event.payload)])).collect()
}

#[track_caller]
pub(crate) fn assert_same(found: &Value, expected: &Value) {
    assert!(same_json(found, expected), "expected {expected}, found {found}");
}

/// Asserts that `fuel` is at most a fifth above `baseline`.
#[track_caller]
pub(crate) fn assert_similar_fuel(fuel: u64, baseline: u64) {
    assert!(fuel <= baseline + baseline / 5, "used {fuel} units of fuel, compared with {baseline}");
}

/// Asserts that the call was rejected because of the argument at `path`.
#[track_caller]
pub(crate) fn assert_invalid(call: &Call, path: &str) {
    let found = rejection(call);
    assert_eq!(json!([found["code"], found["data"]["field"]]), json!(["INVALID_ARGUMENTS", path]), "{found}");
    assert!(found["message"].as_str().unwrap().contains(path), "{found}");
}
