import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { strFromU8, strToU8, unzipSync, zipSync } from "fflate";
import { exportObstacle, readArchive, writeArchive } from "../src/nacos/archive/format";
import { ARCHIVE_BYTES_MAX } from "../src/nacos/archive/zip";
import { CONTENT_BYTES_MAX, type Head, rebase } from "../src/nacos/configs/model";
import { type Past, timeline } from "../src/nacos/configs/timeline";
import { syntaxWarning } from "../src/nacos/editor/syntax";
import { findLayouts, groupOf } from "../src/nacos/layout";
import { parseMetadata } from "../src/nacos/services/model";

/** Packs files without compression, so that tests can patch the archive. */
function zip(files: Record<string, string | Uint8Array>) {
  const entries = Object.entries(files).map(([path, data]) => [path, typeof data === "string" ? strToU8(data) : data]);
  return Buffer.from(zipSync(Object.fromEntries(entries), { level: 0 }));
}

const patch = (archive: Buffer, from: string, to: string) =>
  Buffer.from(archive.toString("latin1").replaceAll(from, to), "latin1");

test("namespaces map to the same groups as in the gateway", () => {
  for (const [namespace, groups, expected] of JSON.parse(
    readFileSync("../gateways/nacos/namespace-vectors.json", "utf8"),
  )) {
    assert.equal(groupOf({ tenant: "nacos", groups, namespace }, "config"), expected);
  }
  const names = ["a/config-5-of-4", "a/config-1-of-2", "a/config", "a/naming-1-of-2", "b/config"];
  assert.deepEqual(findLayouts(names.map((name, index) => ({ name, id: `${index + 8}` })).reverse()), [
    { tenant: "a", groups: 2 },
  ]);
});

test("both formats survive a round trip", () => {
  const about = { type: "json", app: "no", description: 'a: "b"\r\n# 说明 ', tags: "1.10" };
  const item = { group: "__proto__", dataId: "订单.v1.yaml", content: "\uFEFFa\r\nb\n", about };
  assert.deepEqual(readArchive(writeArchive([item], "current")), { items: [item], refused: [] });
  const legacy = writeArchive([item], "legacy");
  assert.equal(strFromU8(unzipSync(legacy)[".meta.yml"]), "__proto__.订单.v1~yaml.app=no\r\n");
  assert.deepEqual(readArchive(legacy).items, [{ ...item, about: { app: "no" } }]);
  assert.equal(unzipSync(writeArchive([{ ...item, about: {} }], "legacy"))[".meta.yml"], undefined);
  for (const unsafe of [{ group: ".." }, { about: { app: "a=b" } }, { about: { encrypted_data_key: "k" } }]) {
    assert.ok(exportObstacle({ ...item, ...unsafe }, "legacy"));
  }
});

test("repacked archives are read", () => {
  const metadata =
    "\uFEFFmetadata:\r\n- appName: ''\r\n  dataId: 1.10\r\n  desc: two\r\n    lines\r\n  group: G\r\n  type: YML\r\n";
  const item = { group: "G", dataId: "1.10", content: "a", about: { app: "", description: "two lines", type: "yaml" } };
  for (const root of ["", "./", "export/", "a\\b\\"]) {
    const files = { [`${root}G/`]: "", [`${root}G/1.10`]: "a", [`${root}.metadata.yml`]: metadata };
    const archive = zip({ "__MACOSX/G/._1.10": "x", ".DS_Store": "x", "._G": "x", ".git/config": "x", ...files });
    assert.deepEqual(readArchive(archive), { items: [item], refused: [] }, root);
  }
  for (const encoded of ["\xb6\xa9\xb5\xa5", Buffer.from("订单").toString("latin1")]) {
    const placeholder = "x".repeat(encoded.length);
    assert.equal(
      readArchive(patch(zip({ [`export/G/${placeholder}`]: "a" }), placeholder, encoded)).items[0].dataId,
      "订单",
    );
  }
});

test("metadata is read as Nacos and text editors write it", () => {
  const binary = (text: string) => `!!binary |-\n    ${Buffer.from(text).toString("base64")}`;
  const metadata = `metadata:\n- dataId: ${binary("𠮷")}\n  desc: ${binary("订单\u0007")}\n  appName: null\n  configTags: 'null'\n  group: G\n`;
  const utf16 = () => Buffer.from(`\uFEFF${metadata}`, "utf16le");
  for (const file of [metadata, utf16(), utf16().swap16()]) {
    assert.deepEqual(readArchive(zip({ "G/𠮷": "a", ".metadata.yml": file })), {
      items: [{ group: "G", dataId: "𠮷", content: "a", about: { description: "订单\u0007", tags: "null" } }],
      refused: [],
    });
  }
});

test("unusable metadata refuses only its own file, and names it", () => {
  const items = ["dataId: good", "dataId: list, desc: [a]", "dataId: bytes, desc: !!binary /w==", "desc: nameless"];
  const metadata = `metadata: [${items.map((item) => `{group: G, ${item}}`)}]`;
  const contents = readArchive(zip({ "G/good": "a", "G/list": "a", "G/bytes": "a", ".metadata.yml": metadata }));
  assert.deepEqual(
    contents.items.map((item) => item.dataId),
    ["good"],
  );
  assert.deepEqual(contents.refused, [
    { path: "G/list", reason: "Its desc in .metadata.yml is not text." },
    { path: "G/bytes", reason: "Its desc in .metadata.yml is not text." },
    { path: ".metadata.yml #4", reason: "The item needs a group and a dataId." },
  ]);
  assert.throws(() => readArchive(zip({ "G/a": "a", ".meta.yml": "# note\r\nG.a.app=x\r\nother" })), /line 3/);
});

test("each unusable file is refused with its cause", () => {
  for (const [path, content, reason] of [
    ["top", "a", /GROUP\/DATA_ID/],
    ["G/deep/er", "a", /GROUP\/DATA_ID/],
    ["G/a b", "a", /letters, digits/],
    ["G/empty", "", /empty/],
    ["G/gbk", Uint8Array.of(0xb6, 0xa9), /UTF-8/],
    ["G/utf16", Buffer.from("a=1", "utf16le"), /UTF-8/],
    ["G/large", "a".repeat(CONTENT_BYTES_MAX + 1), /1 MiB/],
    ["G/cipher-aes-a", "a", /Encrypted/],
  ] as const) {
    const { items, refused } = readArchive(zip({ "G/good": "a", [path]: content }));
    assert.deepEqual([items.map((item) => item.dataId), refused.map((file) => file.path)], [["good"], [path]]);
    assert.match(refused[0].reason, reason);
  }
  const { refused } = readArchive(zip({ "G/a": "a", ".metadata.yml": "metadata: [{group: G, dataId: b}]" }));
  assert.match(refused.map((file) => file.reason).join(), /not listed.*missing/);
});

test("an unusable archive is refused as a whole", () => {
  const withField = (offset: number, value: number) => {
    const archive = zip({ "G/a": "a" });
    archive.writeUInt32LE(value, archive.indexOf("PK\x01\x02") + offset);
    return archive;
  };
  for (const [archive, reason] of [
    [Buffer.from("not a zip"), /not a readable zip/],
    [zip({}), /no configurations/],
    [patch(zip({ "G/a": "intact" }), "intact", "broken"), /CRC/],
    [withField(8, 1), /password/],
    [withField(24, ARCHIVE_BYTES_MAX + 1), /64 MiB/],
    [zip({ "G/a": "a", "G\\a": "b" }), /twice/],
    [zip({ "G/a": "a", ".metadata.yml": "other: 1" }), /\.metadata\.yml: Expected/],
    [zip({ "G/a": "a", ".meta.yml": "other" }), /\.meta\.yml: Expected/],
  ] as const) {
    assert.throws(() => readArchive(archive), reason);
  }
});

test("the history attributes each version to the entry that wrote it", () => {
  const head = (md5: string, modified_ms: number) => ({ id: 1, md5, modified_ms }) as Head;
  const [a, b, c] = [head("a", 1), head("b", 2), head("c", 4)];
  const entries = [
    { id: 4, change: "created", head: c },
    { id: 3, change: "removed", head: b },
    { id: 2, change: "updated", head: a },
    { id: 1, change: "created", head: a },
  ] as Past[];
  const rows = (...input: Parameters<typeof timeline>) =>
    timeline(...input).map((row) => `${row.head?.md5 ?? "deleted"} by ${row.writer?.id}`);
  assert.deepEqual(rows(entries.slice(0, 3), 2, c), ["c by 4", "deleted by 3", "b by 2"]);
  assert.deepEqual(rows(entries.slice(2), 2), ["a by 1"]);
  assert.deepEqual(rows(entries.slice(2), 2, a), ["a by 1"]);
  assert.deepEqual(rows([], 2, c), ["c by undefined"]);
});

test("a rebased draft takes the other user's values for the parts that it did not change", () => {
  const base = { content: "base", about: { app: "base" }, gray: { beta: ["::1"] } };
  const latest = { content: "theirs", about: { app: "base", tags: "theirs" }, gray: { beta: ["::2"] } };
  assert.deepEqual(rebase({ ...base, about: { app: "" } }, base, latest), {
    ...latest,
    about: { app: "", tags: "theirs" },
  });
});

test("syntax errors produce warnings", () => {
  for (const [type, valid, invalid] of [
    ["json", '\uFEFF{"a": 1}', '{"a": 1,}'],
    ["yaml", "a: 1\n---\na: ${b}", "a: 1\na: 2"],
    ["xml", '<?xml version="1.0"?>\n<a><b/></a>\n', "<a><b></a>"],
  ]) {
    assert.equal(syntaxWarning(valid, type), undefined);
    assert.ok(syntaxWarning(invalid, type), type);
  }
  for (const text of ["a=1", "[]", "null", '{"id": 9007199254740993}'])
    assert.throws(() => parseMetadata(text), /strings/);
});
