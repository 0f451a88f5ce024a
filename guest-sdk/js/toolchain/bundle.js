// Bundles a plugin and its npm packages into one ES module.

import fs from "node:fs";
import { builtinModules, createRequire } from "node:module";
import path from "node:path";
import { packages, readText } from "./packages.js";

// `import` would first scan this large CommonJS module for its exports.
const esbuild = createRequire(import.meta.url)("esbuild");

const TYPED_SDK = "./quorate/typed/component.ts";
const GENERATED_ENTRY = "<entry>";
const ZOD_IMPORT = /^import (?:z|\{([\w ,]*)\}) from (["']zod(?:\/v4|\/mini)?["'])/gm;
const ERRORS_SHOWN_MAX = 10;
/** runtime/locales.js explains that these are missing. A fixed list keeps bundles equal across versions of Node.js. */
const INTL_MEMBERS = [
  ...["Collator", "DateTimeFormat", "DisplayNames", "DurationFormat", "ListFormat", "Locale", "NumberFormat"],
  ...["PluralRules", "RelativeTimeFormat", "Segmenter", "getCanonicalLocales", "supportedValuesOf"],
];

function entry({ directory, source, typed }) {
  if (!typed) return { entryPoints: [`./${source}`] };
  if (!fs.existsSync(path.join(directory, TYPED_SDK))) {
    throw new Error(
      `a typed plugin needs ${TYPED_SDK}; copy quorate/ from a project created by \`quorate plugin new NAME --lang ts\`, ` +
        'or set kind = "store" or kind = "memory" in quorate.toml',
    );
  }
  // An older copy of the SDK has no `answers`. It must not discard the outcomes of messages that another version sent.
  const contents = `import { component } from "${TYPED_SDK}";
import definition from "./${source}";
const answered = () => { throw new Error("the SDK in quorate/ is too old for messages; update it"); };
export const { answers = { answered }, machine, resharding, timers, upgrade } = component(definition);`;
  return { stdin: { contents, resolveDir: directory, sourcefile: GENERATED_ENTRY } };
}

/** Leaves the host's interfaces to the engine, or to their substitutes in runtime/. */
function hostInterfaces({ imports }) {
  const resolve = ({ path: specifier, importer }) => {
    const [, name] = /^quorate:machine\/([^@]+)/.exec(specifier) ?? [];
    if (name === "host") return { path: "./host.js", external: true };
    // A store machine that reshards has `snapshot-stream` too, so the imports alone do not reveal the wrong SDK.
    const wrongSdk = imports.includes("store") && importer.endsWith("/quorate/memory.js");
    if (!name || (imports.includes(name) && !wrongSdk)) return { external: true };
    if (["caller", "event-key", "user"].includes(name)) return { path: `./no-${name}.js`, external: true };
    if (name === "snapshot-stream" && path.basename(importer) === "store.js") {
      return { path: "./no-stream.js", external: true };
    }
    if (name === "range") return { errors: [{ text: 'to use ranges, add imports = ["range"] to quorate.toml' }] };
    if (name === "outbox") return { errors: [{ text: 'to send messages, add imports = ["outbox"] to quorate.toml' }] };
    const text =
      "the plugin imports the SDK for a different kind of machine than quorate.toml declares; change `kind` there";
    return { errors: [{ text }] };
  };
  return { name: "host", setup: (build) => build.onResolve({ filter: /^(quorate|wasi):/ }, resolve) };
}

/** uuid remembers its last time-based ID. The next one would then depend on which calls share an instance. */
const statelessUuid = {
  name: "uuid",
  setup(build) {
    build.onLoad({ filter: /\/node_modules\/uuid\/.*\/v[17]\.js$/ }, ({ path: file }) => {
      const contents = readText(file).replace(
        "const _state = {};",
        "const _state = /* @__PURE__ */ $quorateCallState();",
      );
      return { contents };
    });
  },
};

/**
 * Loads the plugin's own files, which must be UTF-8. `import { z } from "zod"` defeats tree shaking and would include all of
 * zod's translations, so it becomes the equivalent namespace import.
 */
const ownSources = {
  name: "sources",
  setup(build) {
    build.onLoad({ filter: /\.[cm]?[jt]s$/ }, ({ path: file }) => {
      if (file.includes("/node_modules/") || !fs.existsSync(file)) return undefined;
      const contents = readText(file).replace(ZOD_IMPORT, (statement, list = "z", from) => {
        const names = list.split(",");
        const others = names.filter((name) => name.trim() !== "z");
        return others.length < names.length ? `import * as z from ${from}; import {${others}} from ${from}` : statement;
      });
      return { contents, loader: "default" };
    });
  },
};

/** Replaces advice about esbuild's options, which a plugin cannot set. */
function explain({ text, location, notes }, { source }) {
  if (location?.file.endsWith(GENERATED_ENTRY) && text.includes('"default"')) {
    return {
      text: `${source} has no default export; export the typed plugin's definition, or change \`kind\` in quorate.toml`,
    };
  }
  const [, missing] = /^Could not resolve "([^./].*)"$/.exec(text) ?? [];
  if (!missing) return { text, location, notes };
  if (missing.startsWith("node:") || builtinModules.includes(missing)) {
    const remedy = "Use a global such as `crypto`, `URL` or `TextEncoder`, or a package that also runs in browsers.";
    return {
      text: `"${missing}" is a Node.js module, but plugins do not run in Node.js`,
      location,
      notes: [{ text: remedy }],
    };
  }
  const remedy = 'Add the package to "dependencies" in package.json. If it is a local package, also run `npm install`.';
  return { text, location, notes: notes.length > 1 ? notes.slice(0, -1) : [{ text: remedy }] };
}

async function run(plugin, plugins) {
  try {
    return await esbuild.build({
      ...entry(plugin),
      absWorkingDir: plugin.directory,
      outfile: "bundle.out.js",
      write: false,
      bundle: true,
      format: "esm",
      // Browser builds need no Node.js modules, and keep no pools of random bytes. Worker builds need no DOM either.
      platform: "browser",
      conditions: ["worker", "module"],
      define: {
        "process.env.NODE_ENV": '"production"',
        ...Object.fromEntries(INTL_MEMBERS.map((name) => [`Intl.${name}`, `$quorateIntl.${name}`])),
      },
      supported: { decorators: false },
      keepNames: true,
      preserveSymlinks: true,
      sourcemap: "external",
      sourcesContent: false,
      metafile: true,
      logLevel: "silent",
      plugins,
    });
  } catch (cause) {
    if (!cause.errors) throw cause;
    const errors = cause.errors.slice(0, ERRORS_SHOWN_MAX);
    const thrown = errors.find(({ detail }) => detail instanceof Error);
    if (thrown) throw thrown.detail;
    const messages = errors.map((error) => explain(error, plugin));
    throw new Error((await esbuild.formatMessages(messages, { kind: "error" })).join(""), { cause });
  }
}

/** A file's name without the location of its package, which differs between machines. */
const portable = (name) => name.replace(/^.*\/node_modules\//, "node_modules/");

/** Returns the bundle's code and source map. `install` is as for `packages`. Throws an error for the plugin's author. */
export async function bundle(plugin, install) {
  const result = await run(plugin, [
    hostInterfaces(plugin),
    packages(plugin.directory, install),
    statelessUuid,
    ownSources,
  ]);
  const output = (suffix) => result.outputFiles.find((file) => file.path.endsWith(suffix)).text;
  const { sources, mappings } = JSON.parse(output(".js.map"));
  // esbuild names each file in a comment, and in the wrapper of a CommonJS module.
  const code = output(".js").replace(/^( *\/\/ | *")([^"\n]+)/gm, (line, start, name) =>
    Object.hasOwn(result.metafile.inputs, name) ? start + portable(name) : line,
  );
  return { code, map: { sources: sources.map(portable), mappings } };
}
