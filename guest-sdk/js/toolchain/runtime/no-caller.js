// Replaces the interface `caller` in a plugin that does not import it, so that the plugin also runs on older nodes.

export function get() {
  throw new Error('this plugin does not import the caller; add imports = ["caller"] to quorate.toml');
}

export default { get };
