import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { display, fromHex, fromText } from "../src/bytes";
import { Interval } from "../src/charts/interval";
import { bytes, commandLine, count, indentJson } from "../src/format";
import { encodeRequest, parseDescription } from "../src/groups/description";
import { rollbackTarget } from "../src/groups/upgrades";
import { zh } from "../src/i18n/zh";
import { placeOf } from "../src/ui/remedies";

test("every text has a Chinese translation with the same placeholders, and none is unused", () => {
  const files = readdirSync("src", { recursive: true, encoding: "utf8" }).filter((file) => /\.tsx?$/.test(file));
  const calls = files.flatMap((file) => [
    ...readFileSync(`src/${file}`, "utf8").matchAll(/\bt\(\s*(["'])(.*?)\1\s*[,)]/g),
  ]);
  const texts = [...new Set(calls.map((call) => call[2]))];
  assert.deepEqual(
    texts.filter((text) => !(text in zh)),
    [],
  );
  assert.deepEqual(
    Object.keys(zh).filter((text) => !texts.includes(text)),
    [],
  );
  for (const text of texts) assert.deepEqual(zh[text].match(/{\w+}/g)?.sort(), text.match(/{\w+}/g)?.sort(), text);
});

test("64-bit counts are not rounded", () => {
  assert.equal(count("18446744073709551615"), "18,446,744,073,709,551,615");
  assert.deepEqual([undefined, "1023", "1536", "18446744073709551615"].map(bytes), [
    "0 B",
    "1023 B",
    "1.5 KiB",
    "16 EiB",
  ]);
});

test("a shell reads a command line back as the same words", () => {
  const words = ["a b", "it's", "$(echo x)", "", "*", "~", "acme/kv:17"];
  const output = execFileSync("sh", ["-c", `quorate() { printf '%s|' "$@"; }; ${commandLine(words)}`]);
  assert.equal(output.toString(), `${words.join("|")}|`);
});

test("payloads are shown as text only if they are text", () => {
  assert.equal(display(fromText("é\r\n\t中")), "é\r\n\t中");
  assert.equal(display(fromHex("0x61 00\n")), "0x6100");
  assert.equal(display(fromHex("FF")), "0xff");
  for (const text of ["abc", "zz"]) assert.throws(() => fromHex(text), /hexadecimal/);
});

test("rates skip nodes that restarted or have only one sample", () => {
  const sample = (node, timeMs, value) => ({ node, timeMs, series: [{ name: "n", value }] });
  const before = [sample("1", "1000", 10), sample("2", "1000", 500)];
  const after = [sample("1", "3000", 30), sample("2", "3000", 4), sample("3", "3000", 9000)];
  assert.equal(new Interval(before, after).rate("n"), 10);
  assert.equal(new Interval([], after).rate("n"), null);
});

test("quantiles cover only the interval", () => {
  const sample = (timeMs, counts) => [{ node: "1", timeMs, series: [{ name: "h", bounds: [1, 3], counts }] }];
  const before = sample("1000", ["900", "0", "0"]);
  const interval = new Interval(before, sample("2000", ["910", "80", "10"]));
  assert.deepEqual(
    [0.05, 0.5, 0.99].map((fraction) => interval.quantile("h", fraction)),
    [0.5, 2, 3],
  );
  assert.equal(new Interval(before, sample("2000", ["900", "0", "0"])).quantile("h", 0.5), null);
});

test("a generated form encodes its arguments without rewriting them", () => {
  const echo = parseDescription(readFileSync("../tests/typed/probe.json", "utf8")).find(({ name }) => name === "echo")!;
  const encode = (values) => encodeRequest(echo, (name) => values[name] ?? "");
  assert.equal(encode({ list: "[9007199254740993]" }), '{"method":"echo","args":{"list":[9007199254740993]}}');
  assert.deepEqual(JSON.parse(encode({ text: ' "x" ', flag: "false", int64: "-5" })).args, {
    text: ' "x" ',
    flag: false,
    int64: "-5",
  });
  assert.deepEqual(echo.arguments().find(({ name }) => name === "color")!.choices, ["red", "dark-green"]);
  assert.throws(() => encode({ integer: '1,"text":"x"' }), /integer is not a valid JSON value/);
});

test("malformed and recursive descriptions do not break the form", () => {
  for (const text of ["", "null", "7", '{"format":1,"commands":3}']) assert.deepEqual(parseDescription(text), []);
  const $defs = { Loop: { $ref: "#/$defs/Loop" }, Tree: { type: "array", items: { $ref: "#/$defs/Tree" } } };
  const queries = { q: { description: {}, args: { properties: { ...$defs, nothing: null }, required: 1 } } };
  const [method] = parseDescription(JSON.stringify({ format: 1, $defs, queries }));
  assert.deepEqual(
    method.arguments().map(({ input }) => input),
    ["json", "json", "json"],
  );
  assert.equal(method.description, "");
});

test("indenting JSON changes only white space", () => {
  assert.equal(
    indentJson(String.raw` {"a, \"b\": {":[9007199254740993, 1.10],"c":{ },"c":"\\"}`),
    String.raw`{
  "a, \"b\": {": [
    9007199254740993,
    1.10
  ],
  "c": { },
  "c": "\\"
}`,
  );
  assert.equal(indentJson("a, {b}"), "a, {b}");
  assert.ok(indentJson("[".repeat(2000) + "]".repeat(2000)).length < 200_000);
});

test("a rollback skips failed, undone and pending upgrades, and reconfigurations", () => {
  const done = (from: string, to: string, more = {}) => ({ from, to, outcome: {}, ...more });
  const history = [
    done("1", "2"),
    done("2", "3"),
    done("3", "2", { rollback: true }),
    done("2", "4", { outcome: { failure: "trapped" } }),
    done("2", "2", { settings: {} }),
    { from: "2", to: "5" },
  ];
  assert.equal(rollbackTarget({ plugin: "2" }, history), "1");
  assert.equal(rollbackTarget({ plugin: "1" }, [done("1", "2"), done("2", "1", { rollback: true })]), undefined);
  const sharded = { plugin: "2", sharding: {} };
  assert.equal(rollbackTarget(sharded, [done("1", "2")], [{ plugin: "3" }, { plugin: "2" }]), "2");
  const failed = done("2", "1", { rollback: true, outcome: { failure: "trap" } });
  assert.equal(rollbackTarget(sharded, [done("1", "2"), failed], [{ plugin: "1" }, { plugin: "2" }]), "1");
  assert.equal(rollbackTarget(sharded, [done("1", "2"), done("2", "2")], [{ plugin: "2" }]), "1");
});

test("a command in a remedy maps to its button, if there is one", () => {
  for (const [command, expected] of [
    ["group upgrade a/b --cancel", "Cancel upgrade: groups/a/b/versions"],
    ["group upgrade a/b PLUGIN@VERSION", "Upgrade: groups/a/b/versions"],
    ["group set", "Change limit: groups/shown/group/settings"],
    ["group fork a/b~7 NEW_NAME", "Fork: groups/a/b~7"],
    ["node drain 3", "Drain: nodes/3"],
    ["tenant quota acme", "Set quotas: tenants/acme"],
    ["group fork", undefined],
    ["group recover a/b", undefined],
    ["backup create", undefined],
  ]) {
    const place = placeOf(`quorate ${command}`, ["groups", "shown", "group", "playground"]);
    assert.equal(place && `${place.label}: ${place.path.join("/")}`, expected);
  }
});
