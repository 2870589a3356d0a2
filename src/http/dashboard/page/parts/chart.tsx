/**
 * Charts of the last hours. Their cursors move together.
 *
 * @module
 */
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { isolated } from "../board.ts";
import { timesShown, valuesLabelled } from "../chart_axes.ts";

interface Series {
  readonly label: string;
  /** A colour of the style, such as `--done`. */
  readonly color: string;
  readonly values: readonly (number | null)[];
  /** Bars are for counts, lines for averages. Bars that point down are for what went wrong. */
  readonly kind: "line" | "area" | "bars" | "down";
}

interface ChartProps {
  readonly title: string;
  /** Unix milliseconds of the first value. */
  readonly from: number;
  readonly stepMs: number;
  /** The number of steps that the chart spans. */
  readonly steps: number;
  readonly series: readonly Series[];
  readonly height?: number;
  /** Writes a value of the series. */
  format(value: number): string;
}

/**
 * The least height of a bar that points down, as a share of the highest value. One failure must not be
 * overlooked.
 */
const LEAST_DOWN = 0.008;

const bars = uPlot.paths.bars?.({ size: [0.7, 14], radius: 0.2 });
const line = uPlot.paths.spline?.();

/** Returns a colour of the style as the canvas needs it. */
function colorOf(element: Element, name: string): string {
  const probe = document.createElement("i");
  probe.style.color = `var(${name})`;
  element.append(probe);
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}

function faded(color: string, share: number): string {
  return `color-mix(in srgb, ${color} ${share * 100}%, transparent)`;
}

function dataOf({ from, stepMs, series }: ChartProps): uPlot.AlignedData {
  const most = Math.max(...series.flatMap(({ values }) => values.map((value) => value ?? 0)));
  const times = (series[0]?.values ?? []).map((_, i) => (from + i * stepMs) / 1_000);
  return [
    times,
    ...series.map(({ kind, values }) =>
      kind === "down"
        ? values.map((value) => (value ? -Math.max(value, most * LEAST_DOWN) : null))
        : [...values],
    ),
  ];
}

function optionsOf(
  element: HTMLElement,
  { series, stepMs, steps, height = 132, format }: ChartProps,
  onCursor: (index: number | undefined) => void,
): uPlot.Options {
  const faint = colorOf(element, "--faint");
  const rule = colorOf(element, "--rule");
  const font = "11px system-ui, sans-serif";
  return {
    width: element.clientWidth,
    height,
    legend: { show: false },
    padding: [8, 14, 0, 0],
    cursor: {
      y: false,
      drag: { x: false, y: false },
      sync: { key: "time" },
      points: { size: 7 },
    },
    scales: {
      x: { range: ({ data: [times] }) => timesShown(times.at(-1) ?? 0, stepMs / 1_000, steps) },
      y: {
        range: (_, min, max) => [Math.min(0, min * 1.05), max > 0 ? max * 1.08 : min < 0 ? 0 : 1],
      },
    },
    axes: [
      {
        stroke: faint,
        font,
        grid: { show: false },
        ticks: { show: false },
        size: 22,
        gap: 4,
        space: 80,
        values: (_, ticks) =>
          ticks.map((at) => new Date(at * 1_000).toLocaleTimeString("en-GB", { timeStyle: "short" })),
      },
      {
        stroke: faint,
        font,
        grid: { stroke: rule, width: 1 },
        ticks: { show: false },
        size: 50,
        gap: 6,
        splits: (_plot, _axis, min, max) => valuesLabelled(min, max),
        values: (_, ticks) => ticks.map((value) => format(Math.abs(value))),
      },
    ],
    series: [
      {},
      ...series.map(({ label, color, kind }): uPlot.Series => {
        const stroke = colorOf(element, color);
        const isBars = kind === "bars" || kind === "down";
        const paths = isBars ? bars : line;
        return {
          label,
          stroke,
          width: isBars ? 0 : 1.75,
          points: {
            show: false,
            size: 6,
            width: 0,
            fill: stroke,
            filter: (plot, i) => (isBars ? null : isolated(plot.data[i] ?? [])),
          },
          ...(isBars ? { fill: stroke } : {}),
          ...(kind === "area" ? { fill: faded(stroke, 0.14) } : {}),
          ...(paths === undefined ? {} : { paths }),
        };
      }),
    ],
    hooks: { setCursor: [({ cursor }) => onCursor(cursor.idx ?? undefined)] },
  };
}

/** A chart with its values as text: the newest, or those below the cursor. */
export function Chart(props: ChartProps): JSX.Element {
  const { title, series, from, stepMs, format } = props;
  const element = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  const [index, setIndex] = useState<number>();
  const shape = series.map(({ label, kind }) => label + kind).join() + props.steps;

  // New values go into the same chart, below.
  useEffect(() => {
    const parent = element.current;
    if (parent === null) return;
    const draw = () => {
      plot.current?.destroy();
      plot.current = new uPlot(optionsOf(parent, latest.current, setIndex), dataOf(latest.current), parent);
    };
    draw();
    const resizing = new ResizeObserver(() =>
      plot.current?.setSize({ width: parent.clientWidth, height: props.height ?? 132 }),
    );
    resizing.observe(parent);
    // The canvas does not follow the colours of the style by itself.
    document.addEventListener("eddy-theme", draw);
    return () => {
      resizing.disconnect();
      document.removeEventListener("eddy-theme", draw);
      plot.current?.destroy();
      plot.current = undefined;
    };
  }, [shape]);
  useEffect(() => plot.current?.setData(dataOf(props)));

  const length = series[0]?.values.length ?? 0;
  const shown = Math.min(index ?? length - 1, length - 1);
  const at = new Date(from + shown * stepMs).toLocaleTimeString("en-GB", { timeStyle: "short" });
  const shownValue = (values: Series["values"]) => {
    const value = values[shown] ?? null;
    return value === null ? "–" : format(value);
  };
  return (
    <figure class="chart">
      <figcaption>
        <b>{title}</b>
        <dl>
          {series.map(({ label, color, values }) => (
            <div key={label}>
              <dt>
                <i class="swatch" style={{ background: `var(${color})` }} />
                {label}
              </dt>
              <dd>{shownValue(values)}</dd>
            </div>
          ))}
        </dl>
        <time>{at}</time>
      </figcaption>
      <div ref={element} aria-hidden="true" />
    </figure>
  );
}

const RANGES = [
  [60, "Last hour"],
  [180, "Last 3 hours"],
  [360, "Last 6 hours"],
] as const;

export interface RangeProps {
  readonly minutes: number;
  onChange(minutes: number): void;
}

/** Chooses how far back the charts go. */
export function Range({ minutes, onChange }: RangeProps): JSX.Element {
  return (
    <select aria-label="Time" class="range" onChange={(event) => onChange(Number(event.currentTarget.value))}>
      {RANGES.map(([value, label]) => (
        <option key={value} value={value} selected={value === minutes}>
          {label}
        </option>
      ))}
    </select>
  );
}

/** A small line of the last values. The numbers beside it say the same. */
export function Spark({ values }: { readonly values: readonly (number | null)[] }): JSX.Element | null {
  if (values.length < 2) return null;
  const most = Math.max(1, ...values.map((value) => value ?? 0));
  const step = 100 / (values.length - 1);
  const points = values.map(
    (value, i) => `${(i * step).toFixed(1)},${(23 - (21 * (value ?? 0)) / most).toFixed(1)}`,
  );
  return (
    <svg class="spark" viewBox="0 0 100 24" preserveAspectRatio="none" aria-hidden="true">
      <path class="below" d={`M0,24L${points.join("L")}L100,24z`} />
      <path class="above" d={`M${points.join("L")}`} />
    </svg>
  );
}
