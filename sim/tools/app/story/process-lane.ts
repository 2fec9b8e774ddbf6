// Draws the lane of one process of a user's program: its lives, its faults, and the points that it
// has reached. Tooltips explain the shapes.

import type { Instant } from "../../../../src/core/base/ids.ts";
import { box, type DrawnLane, incidentOf } from "../../../observe/drawing.ts";
import { COLOURS, END, text, withTooltip } from "../../../observe/svg.ts";
import { POINTS } from "../app-plan.ts";
import type { ProcessPhase } from "../process.ts";
import type { Visit } from "../visits.ts";

const [, , RED = "", GREEN = ""] = COLOURS;
const SMALL = 'font-size="10"';
const LETTER_WIDTH = 5.5;
/** A longer name does not fit into the margin, and goes above the lane. */
const MARGIN_LETTERS = 9;

/** Later kinds are drawn over earlier ones. */
const BARS: Readonly<
  Record<ProcessPhase["kind"], readonly [top: number, height: number, fill: string]>
> = {
  life: [0, 18, "#ecdcf0"],
  owner: [0, 18, "#dcc0e4"],
  frozen: [0, 18, "#c4c4c4"],
  cut: [21, 3, RED],
  stalled: [21, 3, RED],
};

const seconds = (ms: number): string => `${(ms / 1000).toFixed(3)} s`;

export function laneOf(
  name: string,
  phases: readonly ProcessPhase[],
  visits: readonly Visit[],
): DrawnLane {
  return (scale, end) => {
    const x = (ms: number): number => scale((ms * 1000) as Instant);
    const bars = Object.entries(BARS).flatMap(([kind, [top, height, fill]]) =>
      phases
        .filter((phase) => phase.kind === kind)
        .map(({ what, fromMs, toMs = end / 1000 }) => {
          const width = Math.max(1, x(toMs) - x(fromMs));
          const hasLabel = top === 0 && kind !== "life" && width > LETTER_WIDTH * what.length + 8;
          return withTooltip(
            `${name} ${what}, ${seconds(fromMs)} to ${seconds(toMs)}`,
            box(x(fromMs), top, width, height, `fill="${fill}"`),
            hasLabel ? text(x(fromMs) + 6, 10, what, SMALL) : "",
          );
        }),
    );
    // At most one tick for each pixel.
    const ticks = [...new Map(visits.map((visit) => [Math.round(x(visit.ms)), visit]))].map(
      ([at, { ms, point, site = "" }]) =>
        withTooltip(
          `${seconds(ms)}: ${name} ${POINTS[point]} ${site}`.trim(),
          box(at, 13, 1, 5, `fill="${GREEN}"`),
        ),
    );
    const crashes = phases.flatMap(({ crash, toMs = 0 }) =>
      crash === undefined
        ? []
        : withTooltip(`${seconds(toMs)}: ${name} ${crash}`, incidentOf("crash", x(toMs))),
    );
    const label = name.length > MARGIN_LETTERS ? text(4, -3, name) : text(x(0) - 10, 13, name, END);
    return [label, ...bars, ...ticks, ...crashes];
  };
}
