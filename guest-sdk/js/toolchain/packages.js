// Finds a plugin's npm packages: in its own node_modules if that is up to date, and otherwise in the cache.

import fs from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";

const require = createRequire(import.meta.url);

/** Dependencies that only the project's own package manager can locate. */
const LOCAL = /^(file:|link:|portal:|workspace:|catalog:|\.|~?\/)/;

/** Reads a UTF-8 file, without its byte order mark. Throws if it has another encoding. */
export function readText(file) {
  const bytes = fs.readFileSync(file);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new Error(`${file} is not valid UTF-8; save it as UTF-8`, { cause });
  }
}

/** Returns undefined if the file does not exist. */
function readJson(...parts) {
  const file = path.join(...parts);
  if (!fs.existsSync(file)) return undefined;
  const text = readText(file);
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new Error(`${file} is not valid JSON: ${cause.message}`, { cause });
  }
}

/** Looks in parent directories too, because workspaces share their packages. */
function isInstalled(directory, name, range) {
  const found = readJson(directory, "node_modules", name, "package.json");
  if (!found) return directory !== path.dirname(directory) && isInstalled(path.dirname(directory), name, range);
  if (found.version === range) return true;
  const { satisfies, validRange } = require("semver");
  return !validRange(range) || satisfies(found.version, range);
}

function matchesLock(directory, lock) {
  return Object.entries(lock?.packages ?? {})
    .filter(([place, { dev, optional, devOptional, link }]) => place && !(dev || optional || devOptional || link))
    .every(([place, { version }]) => readJson(directory, place, "package.json")?.version === version);
}

/**
 * The esbuild plugin that resolves imports of packages. `install` takes the texts of package.json and its lock file by name,
 * and returns the directory in which it installed them. It is called at most once, and only if a dependency is imported.
 */
export function packages(directory, install) {
  const manifest = readJson(directory, "package.json");
  const dependencies = new Map(Object.entries(manifest?.dependencies ?? {}).filter(([, range]) => !LOCAL.test(range)));
  let cache;

  async function cacheIfOutdated() {
    const lock = readJson(directory, "package-lock.json");
    const installed = [...dependencies].every(([name, range]) => isInstalled(directory, name, range));
    if (installed && matchesLock(directory, lock)) return undefined;
    // Without the project's name, projects that have the same dependencies share an installation.
    const anonymous = lock && { ...lock, name: undefined, packages: lock.packages && { ...lock.packages, "": {} } };
    return install({
      "package.json": JSON.stringify({ dependencies: Object.fromEntries(dependencies), overrides: manifest.overrides }),
      "package-lock.json": JSON.stringify(anonymous),
    });
  }

  async function resolve(build, { path: specifier, importer, resolveDir, kind, pluginData }) {
    if (pluginData?.resolving) return undefined;
    const name = specifier.split("/", specifier.startsWith("@") ? 2 : 1).join("/");
    const isDirect = dependencies.has(name) && !path.relative(directory, importer).includes("node_modules/");
    const from = (isDirect && (await (cache ??= cacheIfOutdated()))) || resolveDir;
    const found = await build.resolve(specifier, { importer, kind, resolveDir: from, pluginData: { resolving: true } });
    // Packages probe for optional modules with `import()`, which then fails only if it runs.
    if (found.errors.length && kind === "dynamic-import") return { external: true };
    if (found.errors.length && from !== resolveDir)
      return { errors: [{ text: `the package ${name} has no module "${specifier}"` }] };
    if (found.namespace !== "file" || !found.path.includes("/node_modules/")) return undefined;
    // pnpm puts a package's dependencies next to its real location.
    return { path: fs.realpathSync(found.path), sideEffects: found.sideEffects };
  }

  return {
    name: "packages",
    setup: (build) => build.onResolve({ filter: /^[^./]/ }, (found) => resolve(build, found)),
  };
}
