import { type ComponentChildren, createContext, isValidElement, type VNode } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Method } from "../api/http";
import { refresh } from "../api/load";
import { denial, obstacle } from "../api/session";
import { commandLine } from "../format";
import { t } from "../i18n";
import { Failure, toast } from "./feedback";
import { Input, Values } from "./fields";

/** A reason that disables every button with a `method` in a part of the screen. */
export const Blocked = createContext<string | undefined>(undefined);

interface ButtonProps {
  kind?: "primary" | "danger";
  /** The method that the button calls. The button is disabled if the role or the cluster's state rules it out. */
  method?: Method;
  /** Whether the button is disabled, preferably as the reason. */
  disabled?: string | boolean;
}

/** A button, which submits its form unless it has `onClick`. It stays focusable while disabled, to give its reason. */
export function Button({
  kind,
  method,
  disabled,
  onClick,
  children,
}: ButtonProps & { onClick?: () => void; children: ComponentChildren }): VNode {
  const inherited = useContext(Blocked);
  const blocked = (method && (denial(method) ?? obstacle(method) ?? inherited)) ?? disabled;
  const reason = typeof blocked === "string" ? blocked : undefined;
  const click = (event: Event): void => {
    if (reason) toast(reason);
    if (blocked) event.preventDefault();
    else onClick?.();
  };
  return (
    <button
      type={onClick ? "button" : "submit"}
      class={`button ${kind ?? ""}`}
      aria-disabled={!!blocked}
      title={reason}
      onClick={click}
    >
      {children}
    </button>
  );
}

/** A modal dialog, open while it is rendered. Without `onClose`, the user cannot dismiss it. */
export function Dialog({
  title,
  wide,
  onClose,
  children,
}: {
  title: string;
  wide?: boolean;
  onClose?: () => void;
  children: ComponentChildren;
}): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const show = (): void => dialog.current?.showModal();
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    show();
    return () => queueMicrotask(() => opener?.focus());
  }, []);
  return (
    <dialog ref={dialog} class={wide ? "wide" : ""} aria-label={title} onClose={onClose ?? show}>
      <h2>{title}</h2>
      {children}
    </dialog>
  );
}

/** Handles the submission of a form: one at a time, keeping the last result or error. */
export function useSubmit<T>(run: (values: Values) => Promise<T>): {
  busy?: boolean;
  result?: T;
  error?: unknown;
  onSubmit: (event: Event) => void;
} {
  const [state, setState] = useState<{ busy?: boolean; result?: T; error?: unknown }>({});
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    event.stopPropagation();
    if (state.busy) return;
    setState({ busy: true });
    Promise.resolve(new Values(new FormData(event.currentTarget as HTMLFormElement)))
      .then(run)
      .then(
        (result) => setState({ result }),
        (error: unknown) => setState({ error }),
      );
  };
  return { ...state, onSubmit };
}

interface ActionProps extends ButtonProps {
  label: string;
  /** The dialog's title, if it differs from the label. */
  title?: string;
  /** The name that the user must type. Required for an irreversible action. */
  confirm?: string;
  /** The arguments of the equivalent `quorate` command. */
  command?: (values: Values) => string[];
  wide?: boolean;
  /** Whether `run` only records a request, which the cluster then carries out. */
  background?: boolean;
  /** Performs the action. If it returns an element, the dialog stays open and shows it. A string is the confirmation. */
  run: (values: Values) => Promise<unknown>;
  children?: ComponentChildren;
}

/** A button that opens a form in a dialog, runs the action, and refreshes the screen. */
export function Action(props: ActionProps): VNode {
  const [open, setOpen] = useState(false);
  return (
    <>
      <Button kind={props.kind} method={props.method} disabled={props.disabled} onClick={() => setOpen(true)}>
        {props.label}
      </Button>
      {open && <ActionDialog {...props} close={() => setOpen(false)} />}
    </>
  );
}

function ActionDialog({
  label,
  title = label,
  kind,
  confirm,
  command,
  wide,
  background,
  run,
  close,
  children,
}: ActionProps & { close: () => void }): VNode {
  const form = useRef<HTMLFormElement>(null);
  const [values, setValues] = useState(new Values());
  const readValues = (): void => setValues(new Values(new FormData(form.current ?? undefined)));
  useLayoutEffect(readValues, [children]);
  const { busy, result, error, onSubmit } = useSubmit(async (values) => {
    const result = await run(values).finally(refresh);
    if (isValidElement(result)) return result;
    if (typeof result === "string") toast(result);
    else toast(background ? t("Requested: {action}", { action: title }) : t("Done: {action}", { action: title }));
    close();
  });
  return (
    <Dialog title={title} wide={wide} onClose={busy ? undefined : close}>
      {result ? (
        <div class="stack">
          {result}
          <footer>
            <Button onClick={close}>{t("Close")}</Button>
          </footer>
        </div>
      ) : (
        <form ref={form} class="stack" onSubmit={onSubmit} onInput={readValues}>
          {children}
          {confirm !== undefined && <Input name="confirm" label={t("Type {name} to confirm", { name: confirm })} />}
          {command && <pre class="command">{commandLine(command(values))}</pre>}
          <Failure error={error} />
          <footer>
            <Button disabled={busy} onClick={close}>
              {t("Cancel")}
            </Button>
            <Button
              kind={kind ?? "primary"}
              disabled={busy ?? (confirm !== undefined && values.text("confirm") !== confirm.trim())}
            >
              {busy ? t("Working…") : label}
            </Button>
          </footer>
        </form>
      )}
    </Dialog>
  );
}
