// What a component is made of: machine.js, once it is found to have what quorate.toml says, and nothing that quorate.toml leaves
// out. Before this stands LISTED: the interfaces that the component exports.

// First, so that the plugin cannot keep a reference to the original Promise.
import { guard } from "./.promises.js";
import * as plugin from "./machine.js";

export * from "./machine.js";

/** What a definition has for each interface that a plugin may leave out. */
const PARTS = {
  lifecycle: ["leaderStart", "leaderStop", "startFollowing", "stopFollowing", "configurationCommitted", "error", "shutdown"],
  timers: ["fired"],
  upgrade: ["migrate", "stateVersion"],
};
/** Names that a definition may have for purposes of its own. */
const COMMON = ["error", "shutdown"];

/** The toolchain looks for the first word. */
function refuse(why) {
  throw new Error(`quorate: ${why}`);
}

function written(interfaces) {
  const kind = LISTED.includes("snapshot") ? "memoryMachine" : "storeMachine";
  return `\`export const { ${interfaces.join(", ")} } = ${kind}({ ... });\``;
}

const exported = (name) => plugin[name] !== undefined && plugin[name] !== null;
for (const name of LISTED) {
  if (!PARTS[name] && !exported(name)) refuse(`machine.js exports no ${name}; write ${written(LISTED)}`);
}

// Older copies of the SDK do not tell it.
const definition = plugin.machine[Symbol.for("quorate.definition")];
for (const [name, functions] of Object.entries(PARTS)) {
  const has = definition && functions.filter((called) => definition[called] !== undefined);
  if (LISTED.includes(name)) {
    if (!exported(name)) refuse(`quorate.toml lists "${name}", but machine.js does not export it; write ${written(LISTED)}`);
    if (has && !has.length) {
      refuse(`quorate.toml lists "${name}", but machine.js defines no \`${functions[0]}\`; define it, or remove "${name}"`);
    }
    continue;
  }
  const unlisted = has ? has.find((called) => !COMMON.includes(called)) : exported(name) && name;
  if (unlisted) {
    const listed = [...LISTED.filter((other) => PARTS[other]), name].map((part) => `"${part}"`).join(", ");
    refuse(
      `machine.js has \`${unlisted}\`, which is never called because quorate.toml does not list "${name}"; ` +
        `write exports = [${listed}] there, and ${written([...LISTED, name])} in machine.js`,
    );
  }
}

for (const name of LISTED) guard(plugin[name]);
