// The browser's side of react.test.ts.

import { Client, type Group, QuorateError } from "quorate-client";
import { useCommand, useLive } from "quorate-client/react";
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
  /** Without one, the query is skipped. */
  id?: bigint;
}

/** Everything that was rendered, even briefly, without consecutive repeats. */
export const rendered: string[] = [];
/** Starts a command that appends to the note, and ends it. `started` joins the texts of all commands so far. */
export const commands: { started: string; append: (text: string) => void; settle: (error?: Error) => void } = {
  started: "",
  append: () => undefined,
  settle: () => undefined,
};

function Note({ user, id }: Props): string {
  const { loading, value, error, connection } = useLive(clients[user], "get", id === undefined ? "skip" : { id });
  const append = useCommand<[string], undefined>(
    (text) =>
      new Promise((resolve, reject) => {
        commands.started += text;
        commands.settle = (error) => (error ? reject(error) : resolve(undefined));
      }),
    { optimistic: (update, text) => update.value(clients[user], "get", { id: id ?? 0n }).to((old) => old + text) },
  );
  commands.append = (text) => void append.run(text);
  const result = loading
    ? "loading"
    : error instanceof QuorateError
      ? error.reason
      : (error?.name ?? value?.toUpperCase());
  const status = append.pending ? "pending" : append.error?.message;
  const text = `${user} ${String(id)} ${[result, connection, ...(status ? [status] : [])].join(", ")}`;
  if (rendered.at(-1) !== text) rendered.push(text);
  return text;
}

/** Reads the same query as `Note`, through another handle. */
function Twin({ user, id }: Props): null {
  useLive(new Notes(clients[user].group), "get", id === undefined ? "skip" : { id });
  return null;
}

/** Renders the components, or unmounts them. */
export function render(props?: Props): void {
  const children = props ? [createElement(Note, props), createElement(Twin, props)] : [];
  flushSync(() => root.render(createElement(StrictMode, null, ...children)));
}
