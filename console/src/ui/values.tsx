import type { ComponentChildren, VNode } from "preact";
import { NONE, number, type Numeric, relative, timestamp } from "../format";
import { t } from "../i18n";
import { href, route } from "../router";
import { placeOf } from "./remedies";

export type Tone = "good" | "warning" | "bad" | "info";

const METER_WARNING_RATIO = 0.8;

export function Badge({ tone, children }: { tone?: Tone; children: ComponentChildren }): VNode {
  return <span class={`badge ${tone ?? ""}`}>{children}</span>;
}

/** A time relative to now. `ms` is in milliseconds since the Unix epoch, or 0 for none. */
export function Time({ ms }: { ms: Numeric }): VNode {
  return number(ms) ? <time title={timestamp(ms)}>{relative(ms)}</time> : <>{NONE}</>;
}

/** Usage against a limit, which is absent if there is none. */
export function Meter({
  used,
  limit,
  format,
}: {
  used: Numeric;
  limit: Numeric;
  format: (value: Numeric) => string;
}): VNode {
  if (limit === undefined) return <>{format(used)}</>;
  const ratio = number(limit) ? Math.min(1, number(used) / number(limit)) : 1;
  return (
    <span class={`meter ${ratio === 1 ? "bad" : ratio >= METER_WARNING_RATIO ? "warning" : "info"}`}>
      {format(used)} <span class="muted">/ {format(limit)}</span>
      <i style={{ backgroundSize: `${ratio * 100}%` }} />
    </span>
  );
}

/** A message from the server, in which backticks enclose commands. */
export function Prose({
  text = "",
  command = (line) => <code>{line}</code>,
}: {
  text?: string;
  command?: (line: string) => VNode;
}): VNode {
  return <>{text.split("`").map((part, index) => (index % 2 ? command(part) : part))}</>;
}

/** Advice from the server. A command that has an equivalent in the console becomes a link to it. */
export function Remedy({ text }: { text?: string }): VNode {
  const command = (line: string): VNode => {
    const place = placeOf(line, route.get().path);
    return place ? (
      <a href={href(place.path, place.query)} title={line}>
        {place.label}
      </a>
    ) : (
      <code>{line}</code>
    );
  };
  return <Prose text={text} command={command} />;
}

export function groupHref(name: string, ...tab: string[]): string {
  return href(["groups", ...name.split("/"), ...tab]);
}

export function GroupLink({ name }: { name?: string }): VNode {
  return name ? <a href={groupHref(name)}>{name}</a> : <>{NONE}</>;
}

export function NodeLink({ id }: { id?: string }): VNode {
  return id ? <a href={href(["nodes", id])}>{t("Node {id}", { id })}</a> : <>{NONE}</>;
}
