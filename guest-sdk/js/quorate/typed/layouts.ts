// QuickJS builds an object's layout one property at a time, and frees each layout with its last object. Keeping one
// object for each step saves every call about 700 units of fuel per property.

const kept: object[] = [];

/** Keeps the layouts of objects that get these properties in this order. Call it during the build. */
export function keepLayouts(names: string[]): void {
  for (let count = 1; count <= names.length; count++) {
    kept.push(Object.fromEntries(names.slice(0, count).map((name) => [name, undefined])));
  }
}
