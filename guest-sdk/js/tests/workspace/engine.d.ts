// The modules that the SDK's JavaScript and the toolchain's runtime import from the host and from build.js.

declare module "quorate:machine/caller@0.1.0" {
  export function get(): { tenant?: string | null; name: string; role: string } | null | undefined;
}

declare module "quorate:machine/event-key@0.1.0" {
  export function set(key: Uint8Array): void;
}

declare module "quorate:machine/host@0.1.0" {
  export function group(): { id: number | bigint; name: string };
  export function log(level: "trace" | "debug" | "info" | "warn" | "error", message: string): void;
  export function emit(topic: string, payload: Uint8Array): void;
  export function propose(command: Uint8Array): void;
  export function setTimer(id: number, atMs: number): void;
  export function cancelTimer(id: number): void;
}

declare module "quorate:machine/snapshot-stream@0.1.0" {
  export function write(chunk: Uint8Array): void;
  export function read(limit: number): Uint8Array;
}

declare module "quorate:machine/store@0.1.0" {
  const store: import("./guest-sdk/js/quorate/typed/host.ts").RawStore;
  export = store;
}

declare module "wasi:random/random@0.2.0" {
  export function getRandomBytes(length: number): Uint8Array;
}

declare module "*/globals.js";
declare module "*/quorate-bundle.js";

declare module "*/settings.js" {
  const settings: {
    source: string;
    typed: boolean;
    exports: string[];
    lines: { sources: string[]; records: number[] };
  };
  export default settings;
}

// runtime/state.js tests these objects for a prototype, along with constructors.
interface JSON {
  prototype?: undefined;
}
interface Math {
  prototype?: undefined;
}
declare namespace Reflect {
  const prototype: undefined;
}
