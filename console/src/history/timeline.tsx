import type { VNode } from "preact";
import type { Load } from "../api/load";
import { denial } from "../api/session";
import type { GetTimelineResponse, TimelineEvent } from "../api/types";
import { clock, count, number, timestamp } from "../format";
import { t } from "../i18n";
import { Badge, Card, Empty, GroupLink, Loaded, Missing, Notice } from "../ui";
import { describeEvent, replayCommand } from "./describe";
import { usePeriod } from "./period";

const GROUPS_SHOWN_MAX = 4;
/** The time that is shown before and after a selected event. */
const MARGIN_MS = 300_000;

export function Timeline({ load }: { load: Load<GetTimelineResponse> }): VNode {
  const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  return (
    <Card title={t("Timeline")} description={t("Newest first. Time zone: {zone}.", { zone })}>
      <Loaded load={load}>
        {({ events, coverage, truncated }) => (
          <>
            <Missing coverage={coverage} />
            {truncated && <Notice tone="info">{t("Some events are omitted. Select a shorter time range.")}</Notice>}
            {events ? (
              <ol class="timeline">
                {events.map((event, index) => <Entry key={index} event={event} label={index + 1} />).reverse()}
              </ol>
            ) : (
              <Empty title={t("Nothing was recorded in this time range")} />
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Entry({ event, label }: { event: TimelineEvent; label: number }): VNode {
  const { timeMs, lastMs, groups = [], detail, call, problem, ongoing } = event;
  const { title, note, tone } = describeEvent(event);
  const [, select] = usePeriod();
  const replay = replayCommand(event);
  const [first, last] = [timestamp(timeMs), timestamp(lastMs)];
  const isSameDay = first.split(" ")[0] === last.split(" ")[0];
  return (
    <li>
      <Badge tone={tone}>{label}</Badge>
      <div>
        <button
          type="button"
          title={t("Zoom to this event")}
          onClick={() => select(number(timeMs) - MARGIN_MS, number(lastMs) + MARGIN_MS)}
        >
          {first}
          {last !== first && !ongoing && ` – ${isSameDay ? clock(lastMs) : last}`}
        </button>
        <p>
          {tone ? <strong>{title}</strong> : title}{" "}
          {number(event.count) > 1 && <Badge tone={tone}>{t("{count} times", { count: count(event.count) })}</Badge>}
          {problem && (ongoing ? <Badge tone={tone}>{t("Ongoing")}</Badge> : <Badge>{t("No longer seen")}</Badge>)}
        </p>
        <small class="row">
          {groups
            .slice(0, GROUPS_SHOWN_MAX)
            .map((name) => (event.tenant ? <GroupLink name={name} /> : <span>{name}</span>))}
          {groups.length > GROUPS_SHOWN_MAX && <span title={groups.join(", ")}>…</span>}
          {note}
        </small>
        {detail && <pre>{detail}</pre>}
        {call && denial("Monitor/Logs") && <p class="muted">{t("Your role cannot read the plugin's message.")}</p>}
        {replay && (
          <>
            <small>{t("Reproduce it from a continuous backup:")}</small>
            <pre class="command">{replay}</pre>
          </>
        )}
      </div>
    </li>
  );
}
