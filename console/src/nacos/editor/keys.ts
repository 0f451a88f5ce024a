import { defaultKeymap, historyKeymap, indentWithTab } from "@codemirror/commands";
import { search, searchKeymap } from "@codemirror/search";
import { EditorState, type Extension } from "@codemirror/state";
import { EditorView, keymap } from "@codemirror/view";
import { t } from "../../i18n";

/** After Escape, Tab moves the focus. CodeMirror's own rule expires in two seconds, and fails with a selection. */
const ESCAPE_RELEASES_TAB = EditorView.domEventObservers({
  keydown: ({ key }, view) => {
    if (key !== "Shift") view.setTabFocusMode(key === "Escape");
  },
  blur: (_, view) => view.setTabFocusMode(false),
});

/** The editor's key bindings and search panel. */
export function keys(): Extension {
  return [
    keymap.of([...searchKeymap, ...defaultKeymap, ...historyKeymap, indentWithTab]),
    ESCAPE_RELEASES_TAB,
    search({ top: true }),
    EditorState.phrases.of({
      Find: t("Find"),
      Replace: t("Replace"),
      next: t("Next match"),
      previous: t("Previous match"),
      "match case": t("Match case"),
      regexp: t("Regular expression"),
      "by word": t("Whole words"),
      replace: t("Replace"),
      "replace all": t("Replace all"),
      close: t("Close"),
    }),
  ];
}
