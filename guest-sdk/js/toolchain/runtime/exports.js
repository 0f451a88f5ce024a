// Checks that a raw plugin defines exactly the interfaces that quorate.toml lists.

/** The members of a definition that implement each optional interface. */
const PARTS = {
  answers: ["answered"],
  lifecycle: [
    "leaderStart",
    "leaderStop",
    "startFollowing",
    "stopFollowing",
    "configurationCommitted",
    "error",
    "shutdown",
  ],
  resharding: ["release", "adopt"],
  timers: ["fired"],
  upgrade: ["migrate", "stateVersion"],
};
/** Common names that a definition may use for its own purposes, without exporting the interface. */
const COMMON = ["answered", "error", "shutdown"];

/** Fails the build. The toolchain recognizes the error by the prefix `quorate:`. */
function refuse(why) {
  throw new Error(`quorate: ${why}`);
}

/** Throws unless the module `plugin`, from the file `source`, matches the interfaces in `listed`. */
export function checkExports(plugin, listed, source) {
  function written(interfaces) {
    const kind = listed.includes("snapshot") ? "memoryMachine" : "storeMachine";
    return `\`export const { ${interfaces.join(", ")} } = ${kind}({ ... });\``;
  }

  const exported = (name) => plugin[name] !== undefined && plugin[name] !== null;
  for (const name of listed) {
    if (!PARTS[name] && !exported(name)) refuse(`${source} exports no ${name}; write ${written(listed)}`);
  }

  // Older copies of the SDK do not attach the definition.
  const definition = plugin.machine[Symbol.for("quorate.definition")];
  for (const [name, functions] of Object.entries(PARTS)) {
    const has = definition && functions.filter((called) => definition[called] !== undefined);
    if (listed.includes(name)) {
      if (!exported(name))
        refuse(`quorate.toml lists "${name}", but ${source} does not export it; write ${written(listed)}`);
      const missing = has && functions.find((called) => !has.includes(called));
      if (missing && (!has.length || name === "resharding")) {
        refuse(`quorate.toml lists "${name}", but ${source} defines no \`${missing}\`; define it, or remove "${name}"`);
      }
      // The SDK checks the other functions, but cannot tell whether `answered` is the handler or a helper.
      if (name === "answers" && has && Object.prototype.toString.call(definition.answered) !== "[object Function]") {
        refuse("`answered` must be a function that is neither async nor a generator");
      }
      continue;
    }
    // `release` is a common name, so only the export shows that resharding is intended.
    const unlisted =
      has && name !== "resharding" ? has.find((called) => !COMMON.includes(called)) : exported(name) && name;
    if (unlisted) {
      const parts = [...listed.filter((other) => PARTS[other]), name].map((part) => `"${part}"`).join(", ");
      refuse(
        `${source} has \`${unlisted}\`, which is never called because quorate.toml does not list "${name}"; ` +
          `write exports = [${parts}] there, and ${written([...listed, name])} in ${source}`,
      );
    }
  }
}
