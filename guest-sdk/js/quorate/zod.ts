// Schemas for the values that zod has no type for. This is the only module of the SDK that imports zod.

import * as z from "zod";
import { NATIVES } from "./typed/scalars.ts";

/** A `Uint8Array`, which is base64 in JSON. */
export function bytes(): z.ZodCustom<Uint8Array, Uint8Array> {
  return z
    .custom<Uint8Array>((value) => value instanceof Uint8Array, "expected a Uint8Array")
    .register(z.globalRegistry, NATIVES.bytes);
}

/** An exact decimal as a string of at most 100 characters, such as `"-19.90"`. Trailing zeros are kept. */
export function decimal(): z.ZodString {
  return z.string().meta(NATIVES.decimal);
}
