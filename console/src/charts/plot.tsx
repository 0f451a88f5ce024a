import "uplot/dist/uPlot.min.css";
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { clock, NONE } from "../format";

const HEIGHT_PX = 140;
const SPAN_MS_MIN = 60_000;
// A canvas cannot use CSS variables, so these colors suit both themes.
const COLORS = ["#6670f0", "#d98a1c"];
const AXIS = { stroke: "#7d8597", font: "11px Inter, system-ui", ticks: { show: false } };

interface Props {
  title: string;
  /** The times of the points, in milliseconds since the Unix epoch. */
  times: number[];
  lines: { label: string; values: (number | null)[] }[];
  format: (value: number) => string;
}

/** A time series plot. Its legend shows the values under the pointer, or else the latest ones. */
export function Plot({ title, times, lines, format }: Props): VNode {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>();
  const [hovered, setHovered] = useState<number | null>();
  useEffect(() => {
    const element = container.current;
    if (!element) return;
    const size = (): { width: number; height: number } => ({ width: element.clientWidth, height: HEIGHT_PX });
    const options: uPlot.Options = {
      ...size(),
      ms: 1,
      legend: { show: false },
      cursor: { y: false, drag: { x: false } },
      hooks: { setCursor: [({ cursor }) => setHovered(cursor.idx)] },
      scales: {
        x: { range: ({ data }) => [Math.min(data[0][0] ?? Infinity, Date.now() - SPAN_MS_MIN), Date.now()] },
        y: { range: (_, __, max) => [0, max * 1.15 || 1] },
      },
      axes: [
        { ...AXIS, size: 24, space: 80, grid: { show: false }, values: (_, ticks) => ticks.map(clock) },
        {
          ...AXIS,
          size: 52,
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
  }, []);
  useEffect(() => plot.current?.setData([times, ...lines.map(({ values }) => values)]), [times.at(-1)]);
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
