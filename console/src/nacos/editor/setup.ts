import { jsonLanguage } from "@codemirror/lang-json";
import { xmlLanguage } from "@codemirror/lang-xml";
import { yamlLanguage } from "@codemirror/lang-yaml";
import { HighlightStyle, StreamLanguage, syntaxHighlighting } from "@codemirror/language";
import { properties } from "@codemirror/legacy-modes/mode/properties";
import { toml } from "@codemirror/legacy-modes/mode/toml";
import { EditorState, type Extension } from "@codemirror/state";
import { EditorView, highlightSpecialChars, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";

const LANGUAGES: Record<string, Extension> = {
  json: jsonLanguage,
  yaml: yamlLanguage,
  xml: xmlLanguage,
  html: xmlLanguage,
  properties: StreamLanguage.define(properties),
  toml: StreamLanguage.define(toml),
};

const HIGHLIGHTS = HighlightStyle.define([
  { tag: [tags.propertyName, tags.tagName, tags.definition(tags.variableName), tags.heading], color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.keyword], color: "var(--warning)" },
  { tag: [tags.comment, tags.meta], color: "var(--muted)" },
]);

function tint(tone: string, percent: number): Record<string, string> {
  return { background: `color-mix(in srgb, var(--${tone}) ${percent}%, transparent) !important` };
}

const THEME = EditorView.theme({
  "&": { maxHeight: "56vh" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { font: "12.5px/1.7 var(--mono)" },
  ".cm-content, .cm-gutter": { minHeight: "var(--editor-height, 0)" },
  ".cm-content": { caretColor: "var(--text)" },
  ".cm-gutters": { background: "var(--sunken)", color: "var(--muted)", borderColor: "var(--border)" },
  ".cm-lineNumbers .cm-gutterElement": { minWidth: "36px", padding: "0 8px" },
  ".cm-panels": { background: "var(--sunken)", color: "var(--text)", borderColor: "var(--border)" },
  ".cm-textfield, .cm-button, .cm-button:active": {
    background: "var(--surface)",
    color: "inherit",
    border: "1px solid var(--control)",
    borderRadius: "4px",
    fontSize: "12.5px",
  },
  ".cm-panel.cm-search [name=close]": { color: "inherit" },
  // Selecting all matches needs multiple selections, which are off.
  ".cm-search [name=select]": { display: "none" },
  ".cm-searchMatch": tint("warning", 22),
  ".cm-searchMatch-selected": tint("accent", 35),
  ".cm-changedLine": tint("good", 11),
  ".cm-changedText": tint("good", 22),
  ".cm-deletedChunk": tint("bad", 11),
  ".cm-deletedText": { ...tint("bad", 22), textDecoration: "line-through" },
  ".cm-collapsedLines": { ...tint("muted", 10), color: "var(--muted)" },
  ".cm-collapsedLines:before, .cm-collapsedLines:after": { display: "none" },
});

/** The extensions that the editor and the diff share. */
export function setup(label: string, readOnly: boolean, type = ""): Extension {
  return [
    THEME,
    LANGUAGES[type] ?? [],
    syntaxHighlighting(HIGHLIGHTS),
    lineNumbers(),
    highlightSpecialChars(),
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ "aria-label": label }),
    EditorState.readOnly.of(readOnly),
  ];
}
