//! Tests of how the SDKs handle values that their language permits but the host does not. The memory machines
//! in C and Go also test resharding.

use crate::engine;
use crate::exports::{read_template, try_build};
use quorate_replica::ports::GroupLimits;
use quorate_script::{PluginUnderTest, Script};
use quorate_toolchain::{BuildError, c, go, javascript};
use quorate_types::Partitioning::{Hashed, Ordered};

/// Runs `script` on the component, and panics if the build or a case failed. Returns `None` if the build was
/// skipped.
fn run_script(component: Option<Result<Vec<u8>, BuildError>>, script: &str) -> Option<PluginUnderTest> {
    let bytes = component?.unwrap_or_else(|error| panic!("{error}"));
    let plugin = engine().compile(&bytes).unwrap_or_else(|refusal| panic!("{refusal}"));
    let digest = plugin.checked().digest;
    let subject = PluginUnderTest { plugin, digest, limits: GroupLimits::default() };
    if let Err(failures) = quorate_script::run(&subject, &Script::parse(script).unwrap()) {
        let failures: Vec<String> = failures.iter().map(ToString::to_string).collect();
        panic!("{}", failures.join("\n"));
    }
    Some(subject)
}

/// A script that covers both resharding and invalid UTF-8, because each additional component takes seconds to
/// compile.
const REGISTERS_SCRIPT: &str = include_str!("registers/tests.toml");

#[test]
fn c_memory_machine_supports_resharding_and_can_log_invalid_utf8() {
    let files = [("machine.c", include_str!("registers/machine.c"))];
    assert_reshards(try_build("c", c::check_toolchain, "", &files));
}

#[test]
fn go_memory_machine_supports_resharding_and_can_log_invalid_utf8() {
    let module = read_template("go/template/go.mod").replace("NAME", "tried");
    let files = [("machine.go", include_str!("registers/machine.go")), ("go.mod", module.as_str())];
    assert_reshards(try_build("go", go::check_toolchain, "", &files));
}

fn assert_reshards(component: Option<Result<Vec<u8>, BuildError>>) {
    let Some(subject) = run_script(component, REGISTERS_SCRIPT) else { return };
    let script = Script::parse(REGISTERS_SCRIPT).unwrap();
    assert!(quorate_script::run_resharding(&subject, &script, &[Ordered, Hashed]).unwrap() > 0);
}

#[test]
fn javascript_misuse_traps_with_an_explanation() {
    let source = r#"
import { ordered, storeMachine } from "./quorate/store.js";
import legacy from "legacy";
import { get as caller } from "quorate:machine/caller@0.1.0";

async function write(store) { store.put("a", "1"); throw new Error("too late"); }
const helpers = {
  value: "done",
  async wait(store) { await null; store.put("a", "1"); },
  async finish({ store }, key = async () => ({}),)
  { store.put("b", this.value); },
};
const curried = async ([first]) => async (second) => ({ first, second });
const early = await curried([1]).then((inner) => inner(2));

class Host {}
console.log("top-level output is discarded");

const commands = {
  legacy: () => `${legacy.host("https://example.com:443/")} ${Host.name}`,
  caller,
  topic: (context) => context.emit(1, ""),
  keyed: (context) => context.setEventKey("a"),
  unawaited: (context, store) => void write(store),
  waiting: (context, store) => void helpers.wait(store),
  parameters: () => void helpers.finish(),
  rejected: () => void Promise.reject("no"),
  executor: () => void new Promise(() => { throw new Error("inside"); }),
  callback: () => void Promise.resolve().finally(() => {}),
  microtask: () => queueMicrotask(() => {}),
  finished: (context, store) => (helpers.finish({ store }), store.get("b")),
  early: () => JSON.stringify(early),
  written: (context, store) => String(store.has("a")),
  order: () => ordered(-1),
  key: (context, store) => store.put(context.missing, "1"),
  time: (context) => context.setTimer(0, context.missing + 1000),
  text: () => { throw "only text"; },
  bytes: () => { throw new Uint8Array([1]); },
  show: () => console.log({ sum: 1n, by: new Map([["a", new Error("b")]]) }),
};

export const { machine, upgrade } = storeMachine({
  apply: (context, store, command) => commands[String.fromCharCode(...command)](context, store),
  query() {},
  stateVersion: 1,
  migrate(store, from) { if (from) return new Error("unknown"); throw new Error("broken"); },
});
"#;
    let script = r#"
[[case]]
name = "mistakes"
steps = [
    { apply = "order", trapped = "expected an integer from 0 to 2^64 - 1, got -1" },
    { apply = "key", trapped = "a key cannot be undefined" },
    { apply = "time", trapped = "invalid timer time NaN" },
    { apply = "text", trapped = "only text" },
    { apply = "bytes", trapped = "" },
    { apply = "show", reply = "", logs = ['info {"sum":"1","by":[["a","Error: b"]]}'] },
    { migrate-store = [], from = 0, trapped = "broken" },
    { migrate-store = [], from = 2, trapped = "returned instead of thrown: unknown" },
]

[[case]]
name = "bundling"
steps = [
    { apply = "legacy", reply = "example.com Host" },
    { apply = "unawaited", trapped = "at write (machine.js:6)" },
    { apply = "caller", trapped = 'add imports = ["caller"] to quorate.toml' },
    { apply = "keyed", trapped = 'add imports = ["event-key"] to quorate.toml' },
    { apply = "topic", trapped = "topic must be a well-formed string" },
]

[[case]]
name = "promises"
steps = [
    { apply = "unawaited", trapped = "unhandled promise rejection: Error: too late" },
    { apply = "waiting", trapped = "an async function did not finish" },
    { apply = "parameters", trapped = "an async function did not finish" },
    { apply = "rejected", trapped = "unhandled promise rejection: no" },
    { apply = "executor", trapped = "unhandled promise rejection: Error: inside" },
    { apply = "callback", trapped = "would never run" },
    { apply = "microtask", trapped = "would never run" },
    { apply = "written", reply = "false" },
    { apply = "finished", reply = "done" },
    { apply = "early", reply = '{"first":1,"second":2}' },
]
"#;
    let extra_settings = "kind = 'store'\nexports = ['upgrade']";
    let legacy = "try { require('fs'); } catch {}\nexports.host = (url) => new URL(url).host;";
    let files = [("machine.js", source), ("node_modules/legacy/index.js", legacy)];
    run_script(try_build("javascript", javascript::check_toolchain, extra_settings, &files), script);
}
