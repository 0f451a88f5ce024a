import type { ComponentChildren, VNode } from "preact";
import { ApiError, type Method } from "../api/http";
import type { Load } from "../api/load";
import { denial, obstacle } from "../api/session";
import { clock } from "../format";
import { t } from "../i18n";
import { Store } from "../store";
import { Icon, type IconName } from "./icon";
import { errorRemedy } from "./remedies";
import { Prose, Remedy, type Tone } from "./values";

const TOAST_MS = 4000;

export function Notice({ tone, children }: { tone: Tone; children: ComponentChildren }): VNode {
  return (
    <div class={`notice ${tone}`} role={tone === "bad" ? "alert" : undefined}>
      <Icon name={tone} />
      <div>{children}</div>
    </div>
  );
}

/** An error with its remedy and reason. Renders nothing without one. */
export function Failure({ error, children }: { error: unknown; children?: ComponentChildren }): VNode | null {
  if (!(error instanceof Error)) return null;
  return (
    <Notice tone="bad">
      <strong>
        <Prose text={error.message} />
      </strong>
      {error instanceof ApiError && (
        <p>
          <Remedy text={error.jwt ? error.remedy : (errorRemedy(error.reason) ?? error.remedy)} />{" "}
          <small class="mono">{error.reason}</small>
        </p>
      )}
      {children}
    </Notice>
  );
}

/** An empty state. Its children say what to do next. */
export function Empty({
  title,
  icon = "empty",
  children,
}: {
  title: string;
  icon?: IconName;
  children?: ComponentChildren;
}): VNode {
  return (
    <div class="empty">
      <Icon name={icon} />
      <strong>{title}</strong>
      <div class="muted">{children}</div>
    </div>
  );
}

/** Renders the data of a read, or its progress or error. Stale data stays visible, with its age. */
export function Loaded<T>({ load, children }: { load: Load<T>; children: (data: T) => ComponentChildren }): VNode {
  if (!load.loadedMs && !load.error) return <div class="loading" aria-busy="true" aria-label={t("Loading")} />;
  return (
    <>
      <Failure error={load.error}>
        {load.loadedMs && <p>{t("Showing data from {time}.", { time: clock(load.loadedMs) })}</p>}
      </Failure>
      {load.loadedMs && children(load.data as T)}
    </>
  );
}

export function Denied({ reason }: { reason: string }): VNode {
  return (
    <Empty icon="lock" title={t("Not available to your role")}>
      {reason}
    </Empty>
  );
}

/** Renders its children only if `method` can succeed, so that polling does not fill the audit log with denials. */
export function Requires({ method, children }: { method: Method; children: ComponentChildren }): VNode {
  const [denied, blocked] = [denial(method), obstacle(method)];
  if (denied) return <Denied reason={denied} />;
  return blocked ? <Empty title={t("Not available now")}>{blocked}</Empty> : <>{children}</>;
}

const message = new Store("");
let timer: number | undefined;

/** Briefly shows a confirmation. */
export function toast(text: string): void {
  message.set(text);
  clearTimeout(timer);
  timer = window.setTimeout(() => message.set(""), TOAST_MS);
}

export function Toast(): VNode {
  const text = message.use();
  return <div role="status">{text && <div class="toast">{text}</div>}</div>;
}
