//! Measures the fuel that typed methods consume in each language. Fuel is deterministic, so one round is
//! enough.

use super::{component, config, languages::plugin_file_exists};
use crate::table::Table;
use bytes::Bytes;
use quorate_machine::Engine;
use quorate_replica::{
    EntryBody,
    in_memory::InMemoryReplica,
    ports::{Call, GroupLimits, Outcome},
};
use serde_json::{Value, json};

/// Each language, and the toolchain that builds it.
const LANGUAGES: [(&str, &str); 4] =
    [("Rust", "rust"), ("Go", "go"), ("Python", "python"), ("TypeScript", "js")];

pub(super) fn measure() -> Table {
    let head = ["language", "get", "read, write and emit", "schedule", "page of 100", "page of 1,000"];
    let mut table = Table::new("Fuel of typed methods, in millions", &head);
    let engine = Engine::new(&config()).expect("the engine starts");
    for (language, toolchain) in LANGUAGES {
        if plugin_file_exists(&format!("{toolchain}.skipped")) {
            table.row([language.into(), "skipped".into()]);
            continue;
        }
        let plugin = engine
            .compile(&component(&format!("probe-{}", language.to_lowercase())))
            .expect("the component compiles");
        let digest = plugin.checked().digest;
        let mut replica =
            InMemoryReplica::open(plugin, digest, GroupLimits::default()).expect("the replica opens");
        let mut apply = |method, args| {
            let entry = EntryBody::commands(1, [request(method, &args)]);
            fuel(&replica.append(entry).expect("no host fault").commands[0])
        };
        for start in (0..1000).step_by(100) {
            apply(
                "fill",
                json!({"route": "r", "name": "seat", "start": start, "count": 100, "value": "free"}),
            );
        }
        // The second call finds an existing row.
        let [_, add] = [1, 2].map(|amount| apply("add", json!({"name": "tea", "amount": amount})));
        let plan = apply("plan", json!({"route": "r", "id": "a", "at": "2030-01-01T00:00:00Z"}));
        let mut query = |method, args| fuel(&replica.query(&request(method, &args)).expect("no host fault"));
        let get = query("get", json!({"route": "r", "name": "seat", "number": 1}));
        let [page, largest] = [100, 1000].map(|limit| query("list", json!({"route": "r", "limit": limit})));
        table.row([language.into(), get, add, plan, page, largest]);
    }
    table
}

fn request(method: &str, args: &Value) -> Bytes {
    format!(r#"{{"method":"{method}","args":{args}}}"#).into()
}

fn fuel(call: &Call) -> String {
    assert!(matches!(call.outcome, Outcome::Reply(_)), "{call:?}");
    format!("{:.2}", call.fuel as f64 / 1e6)
}
