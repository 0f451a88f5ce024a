declare module "quorate:machine/range@0.1.0" {
  export function key(): Uint8Array | null | undefined;
  export function position(key: Uint8Array): Uint8Array;
  export function bounds(): [Uint8Array, Uint8Array | null | undefined];
}
