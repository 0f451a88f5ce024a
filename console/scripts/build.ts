// Writes dist/, which the server embeds. With --check, fails if dist/ is out of date.

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { gzipSync } from "fflate";
import { bundle } from "./bundle";

const files = await bundle();
// Unlike Node's zlib, fflate produces the same bytes on every machine.
for (const [name, content] of [...files]) files.set(`${name}.gz`, gzipSync(content, { level: 9, mtime: 0 }));

mkdirSync("dist", { recursive: true });
const present = readdirSync("dist");
const changed = [...files].filter(
  ([name, content]) => !present.includes(name) || !readFileSync(`dist/${name}`).equals(content),
);
const obsolete = present.filter((name) => !files.has(name));

if (process.argv.includes("--check")) {
  if (changed.length || obsolete.length) {
    throw new Error("console/dist does not match its sources; run `cargo xtask console` and commit the result");
  }
} else {
  // Unchanged files keep their timestamps, so that the server is not recompiled.
  for (const [name, content] of changed) writeFileSync(`dist/${name}`, content);
  for (const name of obsolete) rmSync(`dist/${name}`);
}
