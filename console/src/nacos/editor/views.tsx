import { history } from "@codemirror/commands";
import { unifiedMergeView } from "@codemirror/merge";
import { EditorState, type EditorStateConfig, Text } from "@codemirror/state";
import { EditorView } from "@codemirror/view";
import type { RefObject, VNode } from "preact";
import { useLayoutEffect, useRef } from "preact/hooks";
import { t } from "../../i18n";
import { keys } from "./keys";
import { setup } from "./setup";

/** Past these limits, the diff is still correct but marks more text than necessary. */
const DIFF_EFFORT = { scanLimit: 20_000, timeout: 500 };

/** CRLF if every line ends with it. In mixed content, each CR stays a visible character, so no byte changes. */
function lineEnd(text: string): string {
  return text.includes("\r\n") && !/(?<!\r)\n/.test(text) ? "\r\n" : "\n";
}

/** Mounts CodeMirror in a shadow root, where it uses constructed style sheets, which the CSP allows. */
function useView(configure: () => EditorStateConfig, inputs: unknown[]): RefObject<HTMLDivElement | null> {
  const host = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const root = host.current?.shadowRoot ?? host.current?.attachShadow({ mode: "open" });
    const view = new EditorView({ ...configure(), root, parent: root });
    return () => view.destroy();
  }, inputs);
  return host;
}

interface EditorProps {
  value: string;
  type?: string;
  readOnly: boolean;
  onChange?: (value: string) => void;
}

/** A code editor that preserves line ends. */
export function Editor({ value, type, readOnly, onChange }: EditorProps): VNode {
  const latest = useRef({ value, onChange, replacements: 0 }).current;
  // Only a value that the user did not type replaces the document and its undo history.
  if (value !== latest.value) latest.replacements++;
  Object.assign(latest, { value, onChange });
  const host = useView(() => {
    const separator = lineEnd(value);
    const listener = EditorView.updateListener.of(({ docChanged, state }) => {
      if (!docChanged) return;
      latest.value = state.doc.sliceString(0, undefined, separator);
      latest.onChange?.(latest.value);
    });
    return {
      doc: Text.of(value.split(separator)),
      extensions: [setup(t("Content"), readOnly, type), history(), keys(), listener],
    };
  }, [latest.replacements, type, readOnly]);
  return (
    <div>
      <div class="nacos-code nacos-editor" ref={host} />
      <small>
        {t("Ctrl+F or ⌘F searches.")} {!readOnly && t("Tab indents. To leave the editor, press Esc and then Tab.")}
      </small>
    </div>
  );
}

export function Diff({ before, after, type }: { before: string; after: string; type?: string }): VNode {
  const host = useView(() => {
    const separator = lineEnd(before + after);
    const original = Text.of(before.split(separator));
    const extensions = [
      setup(t("Comparison"), true, type),
      EditorState.phrases.of({ "$ unchanged lines": t("{count} unchanged lines", { count: "$" }) }),
      unifiedMergeView({ original, mergeControls: false, collapseUnchanged: {}, diffConfig: DIFF_EFFORT }),
    ];
    return { doc: Text.of(after.split(separator)), extensions };
  }, [before, after, type]);
  return <div class="nacos-code" ref={host} />;
}
