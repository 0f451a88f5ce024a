// Replaces the interface `event-key` in a plugin that does not import it, so that the plugin also runs on older nodes.

export function set() {
  throw new Error('this plugin does not import event-key; add imports = ["event-key"] to quorate.toml');
}

export default { set };
