// The declarations that machine.ts and messages.ts share.

import { z } from "zod";
import { table } from "./quorate/index.ts";

export const Row = z.object({ value: z.string() }).meta({ id: "Row" });
export const rows = table(z.tuple([z.string(), z.int()]), Row);
export const REFUSED = "The scheduled call was asked to fail.";
