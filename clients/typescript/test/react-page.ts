// The browser's side of react.test.ts.

import { Client, type Group } from "quorate-client";
import { useLive } from "quorate-client/react";
import { TypedGroup } from "quorate-client/typed";
import { createElement, StrictMode } from "react";
import { flushSync } from "react-dom";
import { createRoot } from "react-dom/client";

interface Api {
  queries: { get: { args: { id: bigint }; result: string } };
  events: Record<string, never>;
  rejections: Record<string, never>;
}

class Notes extends TypedGroup<Api> {
  constructor(group: Group) {
    super(group, { results: { get: "text" }, events: {}, rejections: {}, types: {} });
  }
}

const connect = (token: string): Notes =>
  new Notes(new Client(location.host, { token, timeoutMs: 600_000 }).group("a/b"));
const clients = { ada: connect("ada"), bob: connect("bob") };
const root = createRoot(document.body.appendChild(document.createElement("div")));

export interface Props {
  user: keyof typeof clients;
  id: bigint;
}

/** Everything that was rendered, even briefly, without consecutive repeats. */
export const rendered: string[] = [];

function Note({ user, id }: Props): string {
  const { loading, value, error } = useLive(clients[user], "get", { id });
  const text = `${user} ${id} ${loading ? "loading" : error ? error.name : value.toUpperCase()}`;
  if (rendered.at(-1) !== text) rendered.push(text);
  return text;
}

/** Renders the component, or unmounts it. */
export function render(props?: Props): void {
  flushSync(() => root.render(createElement(StrictMode, null, props && createElement(Note, props))));
}
