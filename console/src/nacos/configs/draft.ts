import { useState } from "preact/hooks";
import type { Body, Name, Version } from "./model";

/** Unpublished edits, with the version that they started from. */
export interface Draft extends Body, Name {
  base?: Version;
}

interface DraftState {
  draft?: Draft;
  /** Whether the browser refused to store the draft, which then lasts only as long as the screen. */
  volatile: boolean;
  setDraft: (draft?: Draft) => void;
  /** Removes the draft from storage, but keeps it on the screen. */
  forget: () => void;
}

/** Keeps a draft in the tab's storage, so that it survives navigation, a reload and signing in again. */
export function useDraft(identity: unknown[]): DraftState {
  const key = `quorate.draft.${JSON.stringify(identity)}`;
  const [draft, show] = useState(
    () => (JSON.parse(sessionStorage.getItem(key) ?? "null") as Draft | null) ?? undefined,
  );
  const [volatile, setVolatile] = useState(false);
  const forget = (): void => sessionStorage.removeItem(key);
  const setDraft = (next?: Draft): void => {
    show(next);
    forget();
    try {
      if (next) sessionStorage.setItem(key, JSON.stringify(next));
      setVolatile(false);
    } catch {
      setVolatile(true);
    }
  };
  return { draft, volatile, setDraft, forget };
}
