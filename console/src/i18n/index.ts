import { Store } from "../store";

export type Language = "en" | "zh-CN";

export const language = new Store<Language>("en");
let translations: Record<string, string> = {};

export async function setLanguage(next: Language): Promise<void> {
  translations = next === "en" ? {} : (await import("./zh")).zh;
  document.documentElement.lang = next;
  language.set(next);
}

/** Translates an English string literal, and fills in its `{placeholders}`. Call it while rendering. */
export function t(text: string, values: Record<string, string | number | undefined> = {}): string {
  return (translations[text] ?? text).replace(/\{(\w+)\}/g, (whole, name: string) =>
    name in values ? String(values[name] ?? "") : whole,
  );
}
