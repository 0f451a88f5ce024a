import type { VNode } from "preact";
import { call } from "../api/http";
import { useLoad } from "../api/load";
import { denial } from "../api/session";
import { number } from "../format";
import { t } from "../i18n";
import { describeEvent } from "./describe";
import { PeriodSelect, SAMPLE_MS, usePeriod } from "./period";
import { NodePlots } from "./plots";
import { Timeline } from "./timeline";

const EVENTS_MAX = 300;

interface Props {
  /** Restricts the plots. The timeline stays complete, because other nodes' events can explain them. */
  node?: string;
  /** Restricts the timeline, and omits the plots. */
  group?: string;
}

/** The recorded plots and the timeline, as far as the role may read them. */
export function History(props: Props): VNode | null {
  return denial("Monitor/Timeline") ? null : <Panels {...props} />;
}

function Panels({ node, group }: Props): VNode {
  const [period] = usePeriod();
  const request = { ...period, group, count: EVENTS_MAX };
  const timeline = useLoad((signal) => call("Monitor/Timeline", request, signal), [request], SAMPLE_MS);
  const marks = timeline.data?.events?.flatMap((event, index) => {
    const { tone } = describeEvent(event);
    if (!tone) return [];
    const start = { time: number(event.timeMs), label: String(index + 1), bad: tone === "bad" };
    return event.problem && !event.ongoing ? [start, { ...start, time: number(event.lastMs), bad: false }] : start;
  });
  marks?.sort((one, other) => one.time - other.time);
  const hasPlots = !group && !denial("Monitor/History");
  return (
    <>
      <div class="row">
        <PeriodSelect />
        {hasPlots && <small>{t("Numbers in the plots refer to the timeline. Drag across a plot to zoom.")}</small>}
      </div>
      <div class="history">
        {hasPlots && (
          <div class="stack">
            <NodePlots node={node} marks={marks} />
          </div>
        )}
        <Timeline load={timeline} />
      </div>
    </>
  );
}
