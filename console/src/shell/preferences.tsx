import type { VNode } from "preact";
import { language, setLanguage, t } from "../i18n";
import { Button, Icon } from "../ui";

const THEME_KEY = "quorate.theme";
const LANGUAGE_KEY = "quorate.language";

/** Applies the saved theme and language. Both default to the browser's. */
export async function restorePreferences(): Promise<void> {
  document.documentElement.dataset.theme = localStorage.getItem(THEME_KEY) ?? "system";
  await setLanguage((localStorage.getItem(LANGUAGE_KEY) ?? navigator.language).startsWith("zh") ? "zh-CN" : "en");
}

function save(key: string, value: string): void {
  localStorage.setItem(key, value);
  void restorePreferences();
}

function toggleTheme(): void {
  const opposite = matchMedia("(prefers-color-scheme: dark)").matches ? "light" : "dark";
  save(THEME_KEY, document.documentElement.dataset.theme === opposite ? "system" : opposite);
}

export function Preferences(): VNode {
  const english = language.use() === "en";
  return (
    <>
      <Button onClick={() => save(LANGUAGE_KEY, english ? "zh-CN" : "en")}>{english ? "中文" : "EN"}</Button>
      <button class="button" title={t("Switch theme")} onClick={toggleTheme}>
        <Icon name="theme" />
      </button>
    </>
  );
}
