import type { VNode } from "preact";
import { useEffect, useMemo, useState } from "preact/hooks";
import { useEvents } from "../api/events";
import { useDebounced } from "../api/load";
import type { Event } from "../api/types";
import { fromBase64 } from "../bytes";
import { count, timestamp } from "../format";
import { t } from "../i18n";
import { useParameter } from "../router";
import { Badge, Button, Card, Checkbox, Empty, Failure, Search, Table } from "../ui";
import { Payload } from "./payload";

const EVENTS_MAX = 500;
const PREVIEW_CHARACTERS_MAX = 500;
/** Events are rendered in batches, so that a busy group does not freeze the page. */
const RENDER_MS = 200;

export function Events({ name, retained }: { name: string; retained: boolean }): VNode {
  const [topicInput, setTopic] = useParameter("topic");
  const [fromOldest, setFromOldest] = useState(false);
  const [paused, setPaused] = useState(false);
  const topic = useDebounced(topicInput);
  // A row without a position marks a gap.
  const rows = useMemo<Event[]>(() => [], [topic, fromOldest]);
  const [, showUpTo] = useState<Event>();
  useEffect(() => {
    const timer = setInterval(() => showUpTo(rows[0]), RENDER_MS);
    return () => clearInterval(timer);
  }, [rows]);
  const add = (event: Event | "gap"): void => {
    if (rows.unshift(event === "gap" ? {} : event) > EVENTS_MAX) rows.pop();
  };
  const { connected, error } = useEvents(
    name,
    { ...(topic && { topic }), ...(fromOldest && { from_oldest: "true" }) },
    add,
    paused,
  );
  const controls = (
    <>
      {connected ? <Badge tone="good">{t("Live")}</Badge> : <Badge>{paused ? t("Paused") : t("Connecting")}</Badge>}
      {retained && (
        <Checkbox label={t("From the oldest")} checked={fromOldest} onInput={() => setFromOldest(!fromOldest)} />
      )}
      <Search label={t("Topic")} value={topicInput} onChange={setTopic} />
      <Button onClick={() => setPaused(!paused)}>{paused ? t("Resume stream") : t("Pause stream")}</Button>
    </>
  );
  return (
    <Card
      title={t("Events")}
      description={t("The latest {count} events, newest first.", { count: EVENTS_MAX })}
      actions={controls}
    >
      <Failure error={error} />
      <Table
        rows={rows}
        id={(_, index) => index}
        empty={
          <Empty icon="overview" title={t("Waiting for events")}>
            {t("Submit a command that emits an event, and it appears here.")}
          </Empty>
        }
        columns={[
          [
            t("Time"),
            ({ position }) =>
              position ? (
                <time class="muted">{timestamp(position.timeMs)}</time>
              ) : (
                <Badge tone="warning">{t("Events were missed")}</Badge>
              ),
          ],
          [t("Topic"), (event) => event.topic],
          [
            t("Payload"),
            ({ payload }) => <Payload bytes={fromBase64(payload)} charactersMax={PREVIEW_CHARACTERS_MAX} />,
            "mono",
          ],
          [t("Index"), ({ position }) => position && count(position.index), "number"],
        ]}
      />
    </Card>
  );
}
