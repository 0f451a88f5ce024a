import type { ComponentChildren, VNode } from "preact";
import { useEffect } from "preact/hooks";

interface Section {
  description?: ComponentChildren;
  actions?: ComponentChildren;
  children?: ComponentChildren;
}

interface Link {
  label: string;
  href: string;
}

export function Page(props: Section & { title: string; parent?: Link }): VNode {
  useEffect(() => {
    document.title = `${props.title} · Quorate`;
  }, [props.title]);
  return (
    <>
      <header class="page-header">
        <div>
          {props.parent && (
            <a class="parent" href={props.parent.href}>
              {props.parent.label}
            </a>
          )}
          <h1>{props.title}</h1>
          {props.description && <div class="row muted">{props.description}</div>}
        </div>
        <div class="row">{props.actions}</div>
      </header>
      {props.children}
    </>
  );
}

export function Card({ title, description, actions, children }: Section & { title?: string }): VNode {
  return (
    <section class="card" aria-label={title}>
      {(title ?? actions) && (
        <header>
          {title && (
            <div>
              <h2>{title}</h2>
              {description && <p class="muted">{description}</p>}
            </div>
          )}
          {actions && <div class="row">{actions}</div>}
        </header>
      )}
      <div class="card-body">{children}</div>
    </section>
  );
}

export function Tabs({ tabs }: { tabs: (Link & { current: boolean })[] }): VNode {
  return (
    <nav class="tabs">
      {tabs.map((tab) => (
        <a key={tab.href} href={tab.href} aria-current={tab.current && "page"}>
          {tab.label}
        </a>
      ))}
    </nav>
  );
}

/** A list of labelled values. */
export function Facts({ facts }: { facts: [string, ComponentChildren][] }): VNode {
  return (
    <dl class="facts">
      {facts.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}

/** A headline figure. Put several in an element of class `stats`. */
export function Stat({
  label,
  value,
  note,
}: {
  label: string;
  value: ComponentChildren;
  note?: ComponentChildren;
}): VNode {
  return (
    <div class="card stat" role="group" aria-label={label}>
      <span class="muted">{label}</span>
      <strong>{value}</strong>
      {note && <small>{note}</small>}
    </div>
  );
}
