// Loads and checks the plugin. build.js generates globals.js, settings.js and the bundle.

// These come first, so that the plugin cannot keep a reference to a global that they replace.
import { guard } from "./calls.js";
import "./locales.js";
import "./random.js";
import "./globals.js";

import { checkExports } from "./exports.js";
import * as plugin from "./quorate-bundle.js";
import settings from "./settings.js";
import { finishBuild } from "./state.js";

export * from "./quorate-bundle.js";

if (!settings.typed) checkExports(plugin, settings.exports, settings.source);
else if (!plugin.resharding) {
  throw new Error("quorate: the SDK in quorate/ is outdated; copy it from a project created by `quorate plugin new`");
}
for (const name of settings.exports) guard(plugin[name]);
finishBuild();
