// Methods that show whether the engine and the test harness agree about locales and time zones.

import { z } from "zod";
import { machine } from "./quorate/index.ts";

const REFUSED = "refused";
const night = () => new Date("2026-07-01T23:04:05Z");

const CASES: [run: () => unknown, expected: string][] = [
  [() => night().toLocaleDateString("de-DE", { timeZone: "Europe/Berlin" }), REFUSED],
  [() => night().toLocaleTimeString(undefined, { timeZone: "Europe/Berlin" }), REFUSED],
  [() => night().toLocaleString("en-US"), REFUSED],
  [() => (1234.5).toLocaleString("de-DE"), REFUSED],
  [() => 12345n.toLocaleString("de-DE"), REFUSED],
  [() => [1234.5].toLocaleString("de-DE"), REFUSED],
  [() => Float64Array.of(1234.5).toLocaleString("de-DE"), REFUSED],
  [() => "a2".localeCompare("a10", undefined, { numeric: true }), REFUSED],
  [() => "ä".localeCompare("z", "sv"), REFUSED],
  [() => "I".toLocaleLowerCase("tr-TR"), REFUSED],
  [() => "i".toLocaleUpperCase(["az"]), REFUSED],
  [() => new Intl.NumberFormat("de-DE"), REFUSED],
  [() => Intl.DateTimeFormat().resolvedOptions(), REFUSED],
  [() => new Intl.DateTimeFormat("en-US", { timeZone: "+02:00" }), REFUSED],
  [() => "I".toLocaleLowerCase("en-US") + "i".toLocaleUpperCase(), "iI"],
  [() => night().toLocaleString(), "07/01/2026, 11:04:05 PM"],
  [() => new Date(0).toLocaleTimeString(), "12:00:00 AM"],
  [() => [-1e14, -31e12, NaN].map((ms) => new Date(ms).toLocaleDateString()), "02/15/-1199,08/25/0987,Invalid Date"],
  [() => [1234.5, 12345n, Float64Array.of(1234.5)].toLocaleString(), "1234.5,12345,1234.5"],
  [() => ["😀", "é", "\uffff", "ab", "f", "a", "B"].sort((a, b) => a.localeCompare(b)), "B,a,ab,f,é,\uffff,😀"],
  [() => "é".localeCompare("e\u0301"), "0"],
  [() => night(), "Wed Jul 01 2026 23:04:05 GMT+0000"],
  [() => [night().getDate(), night().getHours(), night().getTimezoneOffset()], "1,23,0"],
  [() => new Date(2026, 6, 1, 9).toISOString(), "2026-07-01T09:00:00.000Z"],
  [() => new Date("2026-07-01T09:00").toISOString(), "2026-07-01T09:00:00.000Z"],
  [() => Date() === new Date().toString(), "true"],
];

function outcome(run: () => unknown): string {
  try {
    return String(run());
  } catch (error) {
    return String(error).includes("a plugin has no Intl") ? REFUSED : String(error);
  }
}

export const locales = machine({})
  .query("localeMismatches", { result: z.array(z.string()) }, () =>
    CASES.flatMap(([run, expected], at) => (outcome(run) === expected ? [] : [`case ${at}: ${outcome(run)}`])),
  )
  // Ignores the error, as @date-fns/tz does.
  .query("ignoredTimeZone", { result: z.string() }, () =>
    outcome(() => new Intl.DateTimeFormat("en-US", { timeZone: "Europe/Berlin" })),
  );
