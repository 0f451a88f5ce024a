// The host's interfaces, as far as component.ts uses them.

declare module "quorate:machine/event-key@0.1.0" {
  export function set(key: Uint8Array): void;
}

declare module "quorate:machine/host@0.1.0" {
  export function emit(topic: string, payload: Uint8Array): void;
  export function setTimer(id: number, atMs: number): void;
}

declare module "quorate:machine/store@0.1.0" {
  const store: import("./host.ts").RawStore;
  export = store;
}

declare module "quorate:machine/store-text@0.1.0" {
  const text: import("./host.ts").TextStore;
  export = text;
}
