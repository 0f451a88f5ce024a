import type { ComponentChildren, ComponentProps, VNode } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Load } from "../api/load";
import { t } from "../i18n";
import { Action, Loaded, type Values } from "../ui";
import { WRITE } from "./protocol";

interface Review<T, Choice> {
  /** Fields whose value `read` needs. With them, nothing is read until the user has chosen. */
  choose?: (onChoice: (choice?: Choice) => void) => VNode;
  read: (choice: Choice, signal: AbortSignal) => Promise<T>;
  children: (reviewed: T) => ComponentChildren;
}

type Props<T, Choice> = Review<T, Choice> &
  Omit<ComponentProps<typeof Action>, "run" | "children"> & {
    run: (reviewed: T, values: Values) => Promise<unknown>;
  };

/**
 * An action on state that is read once, when its dialog opens. Polling must not replace that state, or a
 * compare-and-set would accept changes that the user has not seen.
 */
export function ReviewedAction<T, Choice = undefined>({
  choose,
  read,
  children,
  run,
  ...action
}: Props<T, Choice>): VNode {
  const shown = useRef<T>(undefined);
  const submit = (values: Values): Promise<unknown> =>
    shown.current ? run(shown.current, values) : Promise.reject(new Error(t("There is no preview to confirm yet.")));
  return (
    <Action {...action} method={WRITE} run={submit}>
      <Preview choose={choose} read={read} shown={shown}>
        {children}
      </Preview>
    </Action>
  );
}

function Preview<T, Choice>({ choose, read, children, shown }: Review<T, Choice> & { shown: { current?: T } }): VNode {
  const [choice, setChoice] = useState<Choice>();
  const [load, setLoad] = useState<Load<T>>({});
  const ready = !choose || !!choice;
  shown.current = load.data;
  useLayoutEffect(() => {
    setLoad({});
    if (!ready) return;
    const controller = new AbortController();
    const finish = (result: Load<T>): void => {
      if (!controller.signal.aborted) setLoad(result);
    };
    read(choice as Choice, controller.signal).then(
      (data) => finish({ data, loadedMs: Date.now() }),
      (error: unknown) => finish({ error }),
    );
    return () => controller.abort();
  }, [choice]);
  return (
    <>
      {choose?.(setChoice)}
      {ready && <Loaded load={load}>{children}</Loaded>}
    </>
  );
}
