import { EventSourceParserStream } from "eventsource-parser/stream";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { groupPath } from "./commands";
import { hasReason, parseError, request } from "./http";
import { useActive } from "./load";
import type { Event } from "./types";

const RECONNECT_MS = 2000;

export interface Watch {
  connected: boolean;
  error?: unknown;
}

/**
 * Streams a group's events, and resumes after a disconnection. The stream is closed while paused or in a hidden tab.
 * Use it once per screen, because browsers open only six connections to a node.
 */
export function useEvents(
  group: string,
  parameters: Record<string, string>,
  onEvent: (event: Event | "gap") => void,
  paused = false,
): Watch {
  const [watch, setWatch] = useState<Watch>({ connected: false });
  const handler = useRef(onEvent);
  handler.current = onEvent;
  const position = useMemo(() => ({ cursor: "" }), [group, JSON.stringify(parameters)]);
  const active = useActive() && !paused;

  async function read(signal: AbortSignal): Promise<void> {
    const headers = position.cursor ? { "last-event-id": position.cursor } : undefined;
    const path = groupPath(group, "events", { ...parameters, progress: "true" });
    const { body } = await request(path, { method: "GET", headers, signal });
    const reader = body?.pipeThrough(new TextDecoderStream()).pipeThrough(new EventSourceParserStream()).getReader();
    setWatch({ connected: true });
    for (let next; (next = (await reader?.read())?.value);) {
      position.cursor = next.id ?? position.cursor;
      if (next.event === "ended") throw parseError(next.data);
      if (next.event === "missed") handler.current("gap");
      if (next.event === "message") handler.current(JSON.parse(next.data) as Event);
    }
  }

  useEffect(() => {
    setWatch({ connected: false });
    if (!active) return;
    const controller = new AbortController();
    const reconnect = (error: unknown): void => {
      if (controller.signal.aborted) return;
      if (hasReason(error, "EVENTS_GONE", "CURSOR_UNKNOWN")) {
        position.cursor = "";
        handler.current("gap");
      }
      setWatch({ connected: false, error });
      setTimeout(connect, RECONNECT_MS);
    };
    const connect = (): void => void read(controller.signal).then(reconnect, reconnect);
    connect();
    return () => controller.abort();
  }, [position, active]);
  return watch;
}
