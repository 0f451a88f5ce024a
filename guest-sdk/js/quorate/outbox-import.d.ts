declare module "quorate:machine/outbox@0.1.0" {
  export function send(origin: Uint8Array, to: string, key: Uint8Array, command: Uint8Array, tag: Uint8Array): void;
}
