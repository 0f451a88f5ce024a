import { deserialize, serialize } from "@ungap/structured-clone";

globalThis.structuredClone = (value, options) => {
  if (options?.transfer?.length) throw new TypeError("structuredClone does not support `transfer` in a plugin");
  return deserialize(serialize(value));
};
