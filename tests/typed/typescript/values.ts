import { z } from "zod";
import { bytes, decimal } from "./quorate/zod.ts";

export const Values = z
  .object({
    text: z.string(),
    bytes: bytes(),
    flag: z.boolean(),
    integer: z.int(),
    int64: z.int64(),
    uint64: z.uint64(),
    decimal: decimal(),
    float: z.number(),
    time: z.date(),
    color: z.enum(["red", "dark-green"]),
    list: z.array(z.int64()),
    map: z.map(z.string(), z.int64()),
    items: z.array(z.object({ name: z.string(), count: z.int64() })),
  })
  .partial()
  .meta({ id: "Values" });

const hex = (data: Uint8Array) => Array.from(data, (byte) => byte.toString(16).padStart(2, "0")).join("");

/** Renders the field that is set, in a way that only works on its native type. */
export function native(values: z.output<typeof Values>): string {
  const { text, bytes, float, time, list, map, items } = values;
  if (text !== undefined) return hex(new TextEncoder().encode(text));
  if (bytes) return hex(bytes);
  if (float !== undefined) return hex(new Uint8Array(Float64Array.of(float).buffer).reverse());
  if (time) return String(time.getTime());
  if (list) return list.join();
  if (map) {
    const entries = Array.from(map, (entry) => entry.join("="));
    return entries.sort().join();
  }
  if (items) return items.map(({ name, count }) => [name, count].join("=")).join();
  return String(values.flag ?? values.integer ?? values.int64 ?? values.uint64 ?? values.decimal ?? values.color);
}
