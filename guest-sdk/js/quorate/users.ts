// End users in a raw plugin. They can call it only if quorate.toml has `imports = ["user"]`. The plugin must then check
// the caller of every command and query.

import * as user from "quorate:machine/user@0.1.0";

/** Returns the caller's selected claims as the text of a JSON object, or undefined unless the caller is a user. */
export function claims(): string | undefined {
  return user.claims() ?? undefined;
}
