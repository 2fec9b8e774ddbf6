// The parts that all screens of the console use: tables, forms, errors and plots.

import type { ComponentChildren, VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";

import type { Series } from "./model.ts";

export function Problem({ text }: { text: string }): VNode | null {
  return text === "" ? null : <p role="alert">{text}</p>;
}

export function Link({ to, name }: { to: "topics" | "groups"; name: string }): VNode {
  return <a href={`#/${to}/${encodeURIComponent(name)}`}>{name}</a>;
}

export function Search({
  label,
  onSearch,
}: {
  label: string;
  onSearch(text: string): void;
}): VNode {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      onInput={(event) => onSearch(event.currentTarget.value)}
    />
  );
}

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"];

export function Size({ bytes }: { bytes: number | null }): string | null {
  if (bytes === null) return null;
  const power = Math.min(UNITS.length - 1, Math.floor(Math.log2(bytes || 1) / 10));
  const amount = bytes / 1024 ** power;
  const text = amount.toLocaleString(undefined, { maximumFractionDigits: amount < 10 ? 1 : 0 });
  return `${text}\u00a0${UNITS[power]}`;
}

function isAmount(cell: ComponentChildren): boolean {
  return typeof cell === "number" || (cell as VNode | null)?.type === Size;
}

interface TableProps<Row> {
  /** Undefined while they load. */
  readonly rows: readonly Row[] | undefined;
  readonly total?: number | undefined;
  readonly columns: Readonly<Record<string, (row: Row, nth: number) => ComponentChildren>>;
}

export function Table<Row>({ rows, total = 0, columns }: TableProps<Row>): VNode {
  if (rows === undefined) return <p class="dim">Loading…</p>;
  if (rows.length === 0) return <p class="dim">None.</p>;
  const cells = rows.map((row, nth) => Object.values(columns).map((cell) => cell(row, nth)));
  const titles = Object.keys(columns);
  const classes = titles.map((_, at) => (cells.some((row) => isAmount(row[at])) ? "number" : ""));
  return (
    <div class="table">
      <table>
        <thead>
          <tr>
            {titles.map((title, at) => (
              <th class={classes[at]}>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {cells.map((row) => (
            <tr>
              {row.map((cell, at) => (
                <td class={classes[at]}>
                  {typeof cell === "number" ? cell.toLocaleString() : cell}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {total > rows.length && (
        <p class="dim">
          The first {rows.length} of {total.toLocaleString()}.
        </p>
      )}
    </div>
  );
}

interface FormProps {
  readonly action: string;
  readonly children: ComponentChildren;
  /** Resolves with what to tell the user. */
  submit(field: (name: string) => string): Promise<string>;
}

export function Form({ action, children, submit }: FormProps): VNode {
  const [{ isBusy = false, done = "", problem = "" }, setState] = useState<{
    isBusy?: boolean;
    done?: string;
    problem?: string;
  }>({});
  const send = (event: SubmitEvent): void => {
    event.preventDefault();
    const data = new FormData(event.currentTarget as HTMLFormElement);
    setState({ isBusy: true });
    submit((name) => String(data.get(name))).then(
      (text) => setState({ done: text }),
      (error: Error) => setState({ problem: error.message }),
    );
  };
  return (
    <form onSubmit={send}>
      {children}
      <button type="submit" disabled={isBusy}>
        {action}
      </button>
      <output class="dim">{done}</output>
      <Problem text={problem} />
    </form>
  );
}

const PLOT_HEIGHT = 180;
/** Readable on the light and the dark background. */
const AXIS: uPlot.Axis = {
  stroke: "#7d8590",
  grid: { stroke: "#7d859030", width: 1 },
  ticks: { show: false },
};

export function Plot({ label, series }: { label: string; series: Series }): VNode {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  useEffect(() => {
    const element = box.current as HTMLDivElement;
    const size = () => ({ width: element.clientWidth, height: PLOT_HEIGHT });
    const times = (_: uPlot, ticks: number[]) =>
      ticks.map((at) => new Date(at * 1000).toLocaleTimeString());
    const options: uPlot.Options = {
      ...size(),
      padding: [10, 40, 0, 0],
      axes: [
        { ...AXIS, space: 110, size: 30, values: times },
        { ...AXIS, size: 70 },
      ],
      scales: {
        // Without points, uPlot passes null.
        x: {
          range: (_, first, last) => (last ? [Math.min(first, last - 30), last] : [null, null]),
        },
        y: { range: (_, _least, most) => [0, Math.max(10, most * 1.1)] },
      },
      series: [{}, { stroke: "#2f9e8f", fill: "#2f9e8f30", width: 2, points: { show: false } }],
      legend: { show: false },
      cursor: { show: false },
    };
    plot.current = new uPlot(options, [[], []], element);
    const observer = new ResizeObserver(() => plot.current?.setSize(size()));
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.current?.destroy();
    };
  }, []);
  useEffect(() => {
    plot.current?.setData([series.map(([at]) => at), series.map(([, value]) => value)]);
  }, [series]);
  return (
    <section>
      <h2>
        {label} <span class="dim">{series.at(-1)?.[1].toLocaleString()}</span>
      </h2>
      <div class="plot" ref={box} />
    </section>
  );
}
