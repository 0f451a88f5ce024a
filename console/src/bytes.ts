import { t } from "./i18n";

export type Bytes = Uint8Array<ArrayBuffer>;

export function fromText(text: string): Bytes {
  return new TextEncoder().encode(text);
}

export function fromBase64(text = ""): Bytes {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

export function toBase64(bytes: Uint8Array): string {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

/** Parses hexadecimal digits, ignoring white space and a leading `0x`. Throws on anything else. */
export function fromHex(text: string): Bytes {
  const digits = text.replace(/\s/g, "").replace(/^0x/, "");
  if (digits.length % 2 || /[^0-9a-f]/i.test(digits)) throw new Error(t("Enter pairs of hexadecimal digits."));
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

export function toHex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Returns the bytes as text if they are printable UTF-8, and otherwise in hexadecimal after `0x`. */
export function display(bytes: Uint8Array): string {
  const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  return /\uFFFD|[^\P{Cc}\t\r\n]/u.test(text) ? `0x${toHex(bytes)}` : text;
}

/** Saves bytes as a file. */
export function download(name: string, bytes: Bytes): void {
  const href = URL.createObjectURL(new Blob([bytes], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href));
}
