// Bundles globals/ into prepared/. Runs once, when the toolchain is installed.

import { build } from "esbuild";

// The browser builds of these packages rely on the very globals that they provide here.
await build({
  entryPoints: ["globals/*.js"],
  outdir: "prepared",
  bundle: true,
  format: "esm",
  minify: true,
  platform: "neutral",
  mainFields: ["module", "main"],
});
