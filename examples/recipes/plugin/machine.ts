// The plugins of docs/plugins/recipes.md, joined into one.

import { charges } from "./charges.ts";
import { customers } from "./customers.ts";
import { daily } from "./daily.ts";

export default daily.include(customers).include(charges);
