import "uplot/dist/uPlot.min.css";
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { clock, NONE, timestamp } from "../format";

const HEIGHT_PX = 140;
const HOUR_MS = 3_600_000;
const SPAN_MS_MIN = 60_000;
// A canvas cannot use CSS variables, so these colors suit both themes.
const COLORS = ["#6670f0", "#d98a1c", "#1fa187", "#c65bc0", "#3aa0dd"];
const MARK_COLOR = "#e0505c";
const MARK_LABEL_PX = 11;
/** A shorter drag is a click. */
const DRAG_PX_MIN = 5;
const AXIS = { stroke: "#7d8597", font: "11px Inter, system-ui", ticks: { show: false } };

export const LINES_MAX = COLORS.length;

export interface PlotProps {
  title: string;
  /** The times of the points, in milliseconds since the Unix epoch. */
  times: number[];
  lines: { label: string; values: (number | null)[] }[];
  format: (value: number) => string;
  /** The bounds of the time axis. By default, it extends from the first point to the present. */
  span?: [number, number];
  /** Labelled vertical lines, oldest first. */
  marks?: { time: number; label: string; bad: boolean }[];
  /** Receives a period that the user has dragged across. */
  onSelect?: (from: number, until: number) => void;
}

/** Labels times with their date instead of their seconds, if they are hours apart. */
function timeLabels(ticks: number[]): string[] {
  const [first = 0, second = 0] = ticks;
  return ticks.map((tick) => (second - first > HOUR_MS ? timestamp(tick).slice(5, -3) : clock(tick)));
}

function drawMarks(plot: uPlot, marks: PlotProps["marks"] = []): void {
  const { ctx, bbox } = plot;
  const size = MARK_LABEL_PX * devicePixelRatio;
  let free = 0;
  ctx.save();
  Object.assign(ctx, { font: `${size}px Inter, system-ui`, textAlign: "left", textBaseline: "bottom" });
  for (const { time, label, bad } of marks) {
    const x = Math.round(plot.valToPos(time, "x", true));
    if (x < bbox.left || x > bbox.left + bbox.width) continue;
    const color = bad ? MARK_COLOR : AXIS.stroke;
    ctx.fillStyle = `${color}70`;
    ctx.fillRect(x, bbox.top, devicePixelRatio, bbox.height);
    // A label moves aside for one neighbor, and is omitted in a crowd.
    const labelX = Math.max(x - ctx.measureText(label).width / 2, free);
    if (labelX > x + size) continue;
    ctx.fillStyle = color;
    ctx.fillText(label, labelX, bbox.top - 1);
    free = labelX + ctx.measureText(`${label} `).width;
  }
  ctx.restore();
}

/** A time series plot. Its legend shows the values under the pointer, or else the latest ones. */
export function Plot(props: PlotProps): VNode {
  const { title, times, lines, format } = props;
  const latest = useRef(props);
  latest.current = props;
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const [hovered, setHovered] = useState<number | null>();
  useEffect(() => {
    const element = container.current;
    if (!element) return;
    const size = (): { width: number; height: number } => ({ width: element.clientWidth, height: HEIGHT_PX });
    const select = (plot: uPlot): void => {
      const { left, width } = plot.select;
      plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
      if (width >= DRAG_PX_MIN) latest.current.onSelect?.(plot.posToVal(left, "x"), plot.posToVal(left + width, "x"));
    };
    const options: uPlot.Options = {
      ...size(),
      ms: 1,
      legend: { show: false },
      cursor: { y: false, drag: { x: !!props.onSelect, setScale: false } },
      hooks: {
        setCursor: [({ cursor }) => setHovered(cursor.idx)],
        setSelect: [select],
        draw: [(plot) => drawMarks(plot, latest.current.marks)],
      },
      scales: {
        x: {
          range: ({ data }) =>
            latest.current.span ?? [Math.min(data[0][0] ?? Infinity, Date.now() - SPAN_MS_MIN), Date.now()],
        },
        y: { range: (_, __, max) => [0, max * 1.15 || 1] },
      },
      axes: [
        { ...AXIS, size: 24, space: 80, grid: { show: false }, values: (_, ticks) => timeLabels(ticks) },
        {
          ...AXIS,
          size: 60,
          space: 24,
          grid: { stroke: "#7d859728", width: 1 },
          values: (_, ticks) => ticks.map(format),
        },
      ],
      series: [
        {},
        ...COLORS.slice(0, lines.length).map((stroke) => ({
          stroke,
          fill: `${stroke}14`,
          width: 1.5,
          points: { size: 3, fill: stroke },
        })),
      ],
    };
    const instance = (plot.current = new uPlot(options, [[], ...lines.map(() => [])], element));
    const observer = new ResizeObserver(() => instance.setSize(size()));
    observer.observe(element);
    return () => {
      observer.disconnect();
      instance.destroy();
    };
  }, [lines.length]);
  useEffect(() => plot.current?.setData([times, ...lines.map(({ values }) => values)]), [lines]);
  return (
    <section class="card plot" aria-label={title}>
      <div class="row">
        <h3>{title}</h3>
        {lines.map(({ label, values }, index) => {
          const value = values.at(hovered ?? -1) ?? null;
          return (
            <small>
              <i style={{ background: COLORS[index] }} />
              {label} <strong>{value === null ? NONE : format(value)}</strong>
            </small>
          );
        })}
      </div>
      <div ref={container} style={{ height: `${HEIGHT_PX}px`, overflow: "hidden" }} />
    </section>
  );
}
