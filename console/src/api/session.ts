import { t } from "../i18n";
import { Store } from "../store";
import { call, type Method, signInError, TOKEN_KEY } from "./http";
import type { GetPermissionsResponse } from "./types";

/** The signed-in user's token and permissions. */
export const caller = new Store<GetPermissionsResponse | undefined>(undefined);

export async function loadCaller(signal?: AbortSignal): Promise<void> {
  caller.set(await call("Monitor/Permissions", {}, signal));
}

/** Keeps the token for this tab, if the node accepts it. */
export async function signIn(token: string): Promise<void> {
  if (!/^[!-~]+$/.test(token)) throw new Error(t("A token is one line of ASCII characters, without spaces."));
  sessionStorage.setItem(TOKEN_KEY, token);
  try {
    await loadCaller();
  } catch (error) {
    sessionStorage.removeItem(TOKEN_KEY);
    throw error;
  }
  signInError.set(undefined);
}

/** Forgets the token, and reloads the page to discard the data that was read with it. */
export function signOut(): void {
  sessionStorage.clear();
  location.reload();
}

/** The tenant to which the token is restricted, if any. */
export function ownTenant(): string | undefined {
  return caller.get()?.token?.tenant;
}

/** Returns the reason why the role may not call a method, if there is one. */
export function denial(method: Method): string | undefined {
  const permission = caller.get()?.methods?.find((entry) => entry.method === `quorate.v1.${method}`);
  return permission?.allowed
    ? undefined
    : t("Requires one of these roles: {roles}.", { roles: permission?.roles?.join(", ") });
}
