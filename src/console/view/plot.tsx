// A plot of one value over the last minutes.

import type { VNode } from "preact";
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";

import { clockText } from "./links.ts";
import type { Series } from "./model.ts";

const PLOT_HEIGHT = 180;
/** Readable on the light and the dark background. */
const AXIS: uPlot.Axis = {
  stroke: "#7d8590",
  grid: { stroke: "#7d859030", width: 1 },
  ticks: { show: false },
};

interface Props {
  readonly label: string;
  readonly series: Series;
  readonly notice?: VNode;
}

export function Plot({ label, series, notice }: Props): VNode {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  useEffect(() => {
    const element = box.current as HTMLDivElement;
    const size = () => ({ width: element.clientWidth, height: PLOT_HEIGHT });
    const times = (_: uPlot, ticks: number[]) => ticks.map((at) => clockText(new Date(at * 1000)));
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
      {notice}
      <div class="plot">
        <div ref={box} class={series.length < 2 ? "unseen" : ""} />
        {series.length < 2 && (
          <p class="dim">No data yet. The plot begins when you open this page.</p>
        )}
      </div>
    </section>
  );
}
