//! Measures the fuel that typed methods consume in each language. Fuel is deterministic, so one round is
//! enough.

use super::{component, config, languages::plugin_file_exists};
use crate::table::Table;
use bytes::Bytes;
use quorate_machine::Engine;
use quorate_replica::{
    EntryBody,
    in_memory::InMemoryReplica,
    ports::{Call, GroupLimits, Outcome, TrapKind},
};
use serde_json::{Value, json};

/// Each language, and the toolchain that builds it.
const LANGUAGES: [(&str, &str); 4] =
    [("Rust", "rust"), ("Go", "go"), ("Python", "python"), ("TypeScript", "js")];

pub(super) fn measure() -> [Table; 3] {
    let engine = Engine::new(&config()).expect("the engine starts");
    let table = |title, head: &[&'static str], plugin: &str, measure: fn(&mut Replica) -> Vec<String>| {
        let mut table = Table::new(title, &[&["language"], head].concat());
        for (language, toolchain) in LANGUAGES {
            let cells = if plugin_file_exists(&format!("{toolchain}.skipped")) {
                vec!["skipped".into()]
            } else {
                measure(&mut Replica::open(&engine, &format!("{plugin}-{}", language.to_lowercase())))
            };
            table.row([language.into()].into_iter().chain(cells));
        }
        table
    };
    let small = ["get", "read, write and emit", "schedule", "page of 100", "page of 1,000"];
    let schemas = ["read and write", "page of 1,000", "1,000 values"];
    [
        table("Fuel of typed methods, in millions", &small, "probe", small_methods),
        table(
            "Fuel of pgbench's rows, in millions",
            &["transaction", "page of 100", "mapped"],
            "tpcb",
            pgbench,
        ),
        table("Fuel of a plain / a rich schema, in millions", &schemas, "tpcb", plain_and_rich),
    ]
}

struct Replica(InMemoryReplica);

impl Replica {
    fn open(engine: &Engine, name: &str) -> Self {
        let plugin = engine.compile(&component(name)).expect("the component compiles");
        let digest = plugin.checked().digest;
        Self(InMemoryReplica::open(plugin, digest, GroupLimits::default()).expect("the replica opens"))
    }

    /// Returns the command's fuel.
    fn apply(&mut self, method: &str, args: &Value) -> String {
        let entry = EntryBody::commands(1, [request(method, args)]);
        fuel(&self.0.append(entry).expect("no host fault").commands[0])
    }

    /// Returns the query's fuel.
    fn query(&mut self, method: &str, args: &Value) -> String {
        fuel(&self.0.query(&request(method, args)).expect("no host fault"))
    }
}

fn small_methods(probe: &mut Replica) -> Vec<String> {
    for start in (0..1000).step_by(100) {
        probe.apply(
            "fill",
            &json!({"route": "r", "name": "seat", "start": start, "count": 100, "value": "free"}),
        );
    }
    // The second call finds an existing row.
    let [_, add] = [1, 2].map(|amount| probe.apply("add", &json!({"name": "tea", "amount": amount})));
    let plan = probe.apply("plan", &json!({"route": "r", "id": "a", "at": "2030-01-01T00:00:00Z"}));
    let get = probe.query("get", &json!({"route": "r", "name": "seat", "number": 1}));
    let [page, largest] =
        [100, 1000].map(|limit| probe.query("list", &json!({"route": "r", "limit": limit})));
    vec![get, add, plan, page, largest]
}

fn pgbench(bank: &mut Replica) -> Vec<String> {
    bank.apply("load", &json!({"first": 0, "count": 200}));
    let mut transaction = String::new();
    for number in 0..200 {
        let args = json!({"aid": number, "tid": number % 10, "delta": number * 67 % 10_000 - 5000});
        transaction = bank.apply("transact", &args);
    }
    let [page, mapped] = ["statement", "lines"].map(|method| bank.query(method, &json!({"first": 50})));
    vec![transaction, page, mapped]
}

fn plain_and_rich(bank: &mut Replica) -> Vec<String> {
    let [plain, rich] = ["plain", "rich"].map(|table| {
        let mut swap = String::new();
        // The last call finds an existing row.
        for id in (0..1000).chain([1]) {
            let row = json!({"amount": id * 7, "kind": "debit", "note": "tea", "fee": 3});
            swap = bank.apply(&format!("swap_{table}"), &json!({"id": id, "row": row}));
        }
        let mut read = |method| bank.query(&format!("{method}_{table}"), &json!({"limit": 1000}));
        [swap, read("page"), read("values")]
    });
    plain.iter().zip(rich).map(|(plain, rich)| format!("{plain} / {rich}")).collect()
}

fn request(method: &str, args: &Value) -> Bytes {
    format!(r#"{{"method":"{method}","args":{args}}}"#).into()
}

fn fuel(call: &Call) -> String {
    match &call.outcome {
        Outcome::Reply(_) => format!("{:.3}", call.fuel as f64 / 1e6),
        // Plugins from an earlier SDK can exceed the limit.
        Outcome::Trapped(trap) if trap.kind == TrapKind::OutOfFuel => "out of fuel".to_owned(),
        other => panic!("{other:?}"),
    }
}
