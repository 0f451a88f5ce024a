import { readdirSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { build } from "esbuild";

/** The license texts of the packages that contain these source files. */
function licenses(inputs: string[]): string {
  const packages = new Set(inputs.flatMap((path) => /node_modules\/((@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []));
  const notice = (name: string): string => {
    const file = readdirSync(`node_modules/${name}`).find((file) => /^licen[cs]e/i.test(file));
    if (!file) throw new Error(`${name} has no license file`);
    return `${name}\n\n${readFileSync(`node_modules/${name}/${file}`, "utf8")}`;
  };
  return [...packages].sort().map(notice).join("\n\n");
}

/** Builds the console, and returns its files by name. The result depends only on the sources and the lock file. */
export async function bundle(): Promise<Map<string, Uint8Array>> {
  const { outputFiles, metafile } = await build({
    entryPoints: ["src/main.tsx", "src/index.html", "src/icon.svg"],
    loader: { ".html": "copy", ".svg": "copy" },
    outdir: "dist",
    format: "esm",
    target: "es2022",
    charset: "utf8",
    bundle: true,
    splitting: true,
    minify: true,
    preserveSymlinks: true,
    metafile: true,
    write: false,
  });
  // main.css also contains the styles of lazily loaded modules.
  const used = outputFiles.filter(({ path }) => !path.endsWith(".css") || basename(path) === "main.css");
  const files = new Map(used.map((file) => [basename(file.path), file.contents]));
  return files.set("licenses.txt", Buffer.from(licenses(Object.keys(metafile.inputs))));
}
