// Decides who may call a method, and identifies end users.

import { Rejection } from "./errors.ts";
import type { Host } from "./host.ts";
import type { Caller } from "./types.ts";

/** `user` is an end user, `group` a message, and `token` any other request, even without authentication. */
export type CallerKind = "group" | "token" | "user";

const KINDS: readonly CallerKind[] = ["group", "token", "user"];

/** The SDK's own FORBIDDEN. It has no data, even if the plugin declares the same code with data. */
export class Forbidden extends Rejection {}

/** Returns the kinds in alphabetical order, or undefined for the default. */
export function compileAccess(access: unknown): CallerKind[] | undefined {
  if (access === undefined) return undefined;
  if (!Array.isArray(access) || !access.length || !access.every((kind: CallerKind) => KINDS.includes(kind))) {
    throw new Error('`access` must be a non-empty array of "group", "token" and "user"');
  }
  const kinds = KINDS.filter((kind) => access.includes(kind));
  return kinds.join() === "group,token" ? undefined : kinds;
}

/** Throws unless the caller may call the method. The toolchain imports `user` only if runtime.ts calls this by name. */
export function checkAccess(host: Host, method: string, access: CallerKind[] | undefined): void {
  if (!access && typeof host.claims() !== "string") return;
  const role = host.caller()?.role;
  const kind = role === "user" || role === "group" ? role : "token";
  if (!access?.includes(kind)) throw new Forbidden("FORBIDDEN", `a ${kind} may not call ${method}`);
}

/** Returns the caller, with the additional fields of a user. */
export function callerOf(host: Host): Caller | undefined {
  const caller = host.caller();
  if (caller?.role !== "user") return caller;
  const [, issuer = "", ...subject] = caller.name.split(":");
  const json = host.claims() ?? "{}";
  let claims: Record<string, unknown> | undefined;
  return {
    ...caller,
    issuer,
    subject: subject.join(":"),
    get claims() {
      return (claims ??= JSON.parse(json) as Record<string, unknown>);
    },
  };
}
