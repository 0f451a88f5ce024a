// The harness gives a plugin the globals of the engine. The conformance tests run the same methods on the engine.

import assert from "node:assert/strict";
import { test } from "node:test";
import { locales } from "../../../tests/typed/typescript/locales.ts";
import { Harness } from "../../../tests/typed/typescript/quorate/testing.ts";

const berlinHour = () => new Date(0).toLocaleTimeString("de-DE", { timeZone: "Europe/Berlin", hour: "2-digit" });

for (const zone of ["UTC", "Europe/London", "Asia/Tokyo"]) {
  test(`a plugin has no locales, and runs in UTC on a machine in ${zone}`, () => {
    process.env.TZ = zone;
    const outside = () => [String(new Date(1e12)), berlinHour(), "a".localeCompare("B"), Intl, Date];
    const before = outside();
    assert.deepEqual(new Harness(locales).call("localeMismatches"), []);
    assert.deepEqual(outside(), before);
  });
}

test("a call that asks Intl for a time zone fails, even if it catches the error", () => {
  assert.throws(() => new Harness(locales).call("ignoredTimeZone"), /a plugin has no Intl/);
  assert.equal(berlinHour(), "01 Uhr");
});
