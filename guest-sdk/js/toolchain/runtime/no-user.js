// Replaces the interface `user` in a plugin that does not import it. Users cannot call such a plugin.

export function claims() {
  return undefined;
}
