declare module "quorate:machine/user@0.1.0" {
  export function claims(): string | null | undefined;
}
