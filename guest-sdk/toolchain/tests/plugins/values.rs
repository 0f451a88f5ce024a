//! What the SDKs make of values that the host does not take, and that a language lets pass.

use crate::engine;
use crate::exports::{built, template};
use quorate_replica::ports::GroupLimits;
use quorate_script::{Script, Subject};
use quorate_toolchain::{BuildError, c, go, javascript};

/// Runs a component, if there is one, through a script.
fn follows(component: Option<Result<Vec<u8>, BuildError>>, script: &str) {
    let Some(component) = component else { return };
    let bytes = component.unwrap_or_else(|error| panic!("{error}"));
    let plugin = engine().compile(&bytes).unwrap_or_else(|refusal| panic!("{refusal}"));
    let digest = plugin.checked().digest;
    let subject = Subject { plugin, digest, limits: GroupLimits::default() };
    if let Err(failures) = quorate_script::run(&subject, &Script::parse(script).unwrap()) {
        let failures: Vec<String> = failures.iter().map(ToString::to_string).collect();
        panic!("{}", failures.join("\n"));
    }
}

/// Of a machine that logs its commands, and refuses to load anything.
const NO_TEXT: &str = r#"
[[case]]
name = "lines and reasons that are not UTF-8 come through"
steps = [
    { apply = { hex = "61ff62" }, reply = "", logs = ["info a\uFFFDb"] },
    { load = { hex = "61ff62" }, rejected = "a\uFFFDb" },
]
"#;

#[test]
fn what_is_no_text_can_be_logged_in_c() {
    let source = r#"
#include "quorate/quorate.h"
static quorate_answer apply(quorate_position position, quorate_bytes command) {
    (void)position;
    quorate_log(QUORATE_INFO, "%s", quorate_string(command));
    return quorate_reply((quorate_bytes){0});
}
static quorate_answer query(quorate_bytes request) { return quorate_reply(request); }
static quorate_answer save(void) { return quorate_reply((quorate_bytes){0}); }
static quorate_answer load(void) {
    quorate_bytes saved = quorate_read_all();
    return (quorate_answer){saved.length > 0, saved};
}
QUORATE_MEMORY_MACHINE(apply, query, save, load)
"#;
    follows(built("c", c::ready, "", &[("machine.c", source)]), NO_TEXT);
}

#[test]
fn what_is_no_text_can_be_logged_in_go() {
    let source = r#"
package main

import (
	"quorate"
	"quorate/memory"
)

type machine struct{}

func (machine) Apply(context *quorate.Context, command []byte) ([]byte, error) {
	context.Log(quorate.Info, "%s", command)
	return nil, nil
}
func (machine) Query(quorate.Host, []byte) ([]byte, error) { return nil, nil }
func (machine) Save() ([]byte, error)                      { return nil, nil }
func (machine) Load(saved []byte) error {
	if len(saved) > 0 {
		return quorate.RejectBytes(saved)
	}
	return nil
}

func init() { memory.Export(machine{}) }
func main() {}
"#;
    let module = template("go/template/go.mod").replace("NAME", "tried");
    follows(built("go", go::ready, "", &[("machine.go", source), ("go.mod", &module)]), NO_TEXT);
}

#[test]
fn what_javascript_lets_pass_traps_and_says_why() {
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
    let more = "kind = 'store'\nexports = ['upgrade']";
    let legacy = "try { require('fs'); } catch {}\nexports.host = (url) => new URL(url).host;";
    let files = [("machine.js", source), ("node_modules/legacy/index.js", legacy)];
    follows(built("javascript", javascript::ready, more, &files), script);
}
