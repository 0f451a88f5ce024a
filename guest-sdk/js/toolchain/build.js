// Builds a JavaScript or TypeScript plugin into component.wasm in the working directory, which holds its world in wit/.
// lines.json receives the table that maps the bundle's lines to the sources.
//
// Usage: node build.js PLUGIN_JSON
//
// The parent process owns the cache. This one sends it requests on standard output and reads the answers from standard
// input, as one line of JSON each. Errors go to standard error.

import { createHash } from "node:crypto";
import fs from "node:fs";
import { createInterface } from "node:readline";
import { componentize } from "componentize-qjs";
import { BUNDLE, translator } from "./runtime/stack.js";

/** The modules of globals/, each of which is included only if the bundle mentions it. */
const OPTIONAL_GLOBALS = {
  "clone.js": /\bstructuredClone\b/,
  "encoding.js": /\bText(En|De)coder\b/,
  "url.js": /\bURL(SearchParams)?\b/,
};

/** The first module that the engine loads. It is written last, so the engine sees all modules or none. */
const STAGED = "staged.js";

const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

async function ask(request) {
  console.log(JSON.stringify(request));
  const { done, value } = await answers.next();
  if (done) process.exit(0);
  return JSON.parse(value);
}

/** Returns the final code, and the table that maps its lines to the sources. */
async function instrumented(code, map) {
  const [{ instrument }, { lineTable }] = await Promise.all([import("./instrument.js"), import("./lines.js")]);
  try {
    const { output, edits } = instrument(code);
    return { output, lines: lineTable(code, map, edits) };
  } catch (cause) {
    // esbuild lets some syntax errors pass, such as an invalid regular expression.
    const message = cause.message.replace(/\((\d+:\d+)\)$/, `(/${BUNDLE}:$1)`);
    throw new Error(translator(lineTable(code, map, []))(message), { cause });
  }
}

/** Writes the modules that runtime/entry.js imports. */
function stage(code, settings) {
  const copy = (from, name) => fs.copyFileSync(new URL(`${from}/${name}`, import.meta.url), name);
  const globals = Object.keys(OPTIONAL_GLOBALS).filter((name) => OPTIONAL_GLOBALS[name].test(code));
  for (const name of fs.readdirSync(new URL("runtime", import.meta.url))) copy("runtime", name);
  for (const name of globals) copy("prepared", name);
  fs.writeFileSync("globals.js", globals.map((name) => `import "./${name}";\n`).join(""));
  fs.writeFileSync("settings.js", `export default ${JSON.stringify(settings)};\n`);
  fs.writeFileSync(BUNDLE, code);
  fs.writeFileSync(STAGED, "");
}

/**
 * Compiles the engine on other threads, and runs the staged modules.
 *
 * @returns {Promise<{ component: Uint8Array, error?: undefined } | { component?: undefined, error: Error }>}
 */
function snapshot() {
  const jsSource = `import "./${STAGED}"; export * from "./entry.js";`;
  fs.writeFileSync("main.js", jsSource);
  const options = { witPath: "wit", jsSource, jsPath: "main.js", moduleRoot: ".", sync: true };
  return componentize(options).catch((error) => ({ error }));
}

function explain({ message }) {
  const [, called] = /unknown import: `(quorate:[^`]+)`/.exec(message) ?? [];
  if (called) return `top-level code runs during the build, so it cannot call ${called}; move the call into a method`;
  return message.replace(/^.*?user JavaScript module: Failed to [^:]+: /s, "");
}

async function build(plugin) {
  // Compiling the engine is the slowest step, and componentize-qjs cannot cache it, so everything else overlaps with it.
  const early = snapshot();
  const { bundle } = await import("./bundle.js");
  const { code, map } = await bundle(plugin, (files) => ask({ install: files }));
  await ask({
    bundled: createHash("sha256")
      .update(JSON.stringify([code, map]))
      .digest("hex"),
  });

  const { output, lines } = await instrumented(code, map);
  stage(output, { source: plugin.source, typed: plugin.typed, exports: plugin.exports, lines });

  // Starts over if the engine was ready first, for example while packages were being installed.
  const { component, error } = await early.then((result) =>
    result.error?.message.includes(STAGED) ? snapshot() : result,
  );
  if (error) throw new Error(translator(lines)(explain(error)));
  fs.writeFileSync("component.wasm", component);
  fs.writeFileSync("lines.json", JSON.stringify(lines));
}

try {
  await build(JSON.parse(process.argv[2]));
  process.exit(0);
} catch (error) {
  console.error(error.message.trimEnd());
  process.exit(1);
}
