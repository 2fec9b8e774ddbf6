// Shows the calls that contradict each other on a timeline, as text and as SVG. Only the order of
// their starts and ends matters, so those are evenly spaced.

import { inspect } from "node:util";
import { plural } from "../../../src/core/base/encoding/counts.ts";
import { box } from "../../observe/drawing.ts";
import { COLOURS, documentOf, END, text, withTooltip } from "../../observe/svg.ts";
import type { ContradictingCalls } from "./contradiction.ts";
import { endTime, hasReturned, type RecordedCall } from "./model.ts";

const VALUE_LETTERS_MAX = 100;
const EXPECTED_MAX = 3;
const [, BLUE = "", RED = ""] = COLOURS;
const WIDTH = 1000;
const LEFT = 120;
const ROW = 44;
const LINE = 17;

/** A value on one line, with control characters escaped. A long one loses its middle. */
export function describeValue(value: unknown): string {
  const options = {
    depth: 4,
    compact: true,
    breakLength: Number.POSITIVE_INFINITY,
    maxStringLength: null,
  };
  const whole = inspect(value, options);
  const half = VALUE_LETTERS_MAX / 2;
  return whole.length <= VALUE_LETTERS_MAX
    ? whole
    : `${whole.slice(0, half)}…${whole.slice(-half)}`;
}

function describeCall(call: RecordedCall): string {
  const time = (at: number): number => Number(at.toFixed(3));
  const outcome = hasReturned(call)
    ? `returns ${describeValue(call.result)} (${time(call.start)} to ${time(endTime(call))})`
    : `has an unknown outcome (from ${time(call.start)})`;
  return `${describeValue(call.input)} ${outcome}`;
}

function describeClient({ client = "" }: RecordedCall): string {
  return typeof client === "number" ? `client ${client}` : describeValue(client).slice(1, -1);
}

/** The sentences above and below the timeline. */
function summarize(
  { calls, culprit, expected, otherCount, earlier }: ContradictingCalls,
  key: unknown,
) {
  const subject =
    key === undefined ? "The history" : `The history of the key ${describeValue(key)}`;
  const results = expected.slice(0, EXPECTED_MAX).map(describeValue);
  if (expected.length > EXPECTED_MAX) results.push(`one of ${expected.length - EXPECTED_MAX} more`);
  const wrong = `Call ${calls.indexOf(culprit) + 1} returns ${describeValue(culprit.result)}`;
  const right =
    results.length > 0
      ? `but the model gives ${results.join(" or ")}`
      : "which the model does not give";
  return {
    title: `${subject} is not linearizable. No order of these calls fits the model:`,
    notes: [
      ...(earlier === null
        ? []
        : [
            `One order of the ${plural(earlier.count, "earlier call")} leaves the state ${describeValue(earlier.state)}.`,
          ]),
      `${wrong}, ${right}.`,
      ...(otherCount > 0
        ? [`No order with the ${plural(otherCount, "other call")} fits either.`]
        : []),
    ],
  };
}

/** The columns in which each call starts and ends. An unknown outcome ends in the last one. */
function placeCalls(calls: readonly RecordedCall[]) {
  // A call that starts when another ends overlaps it, so starts come first.
  const edges = [
    ...calls.map((call) => ({ call, at: call.start })),
    ...calls.map((call) => ({ call, at: endTime(call) })),
  ].sort((one, other) => Math.sign(one.at - other.at) || 0);
  const last = edges.length - 1;
  const spans = calls.map((call) => ({
    call,
    from: edges.findIndex((edge) => edge.call === call),
    to: hasReturned(call) ? edges.findLastIndex((edge) => edge.call === call) : last,
  }));
  return { spans, last };
}

export function explainContradiction(contradiction: ContradictingCalls, key: unknown): string {
  const { title, notes } = summarize(contradiction, key);
  const { spans, last } = placeCalls(contradiction.calls);
  const nameWidth = Math.max(...contradiction.calls.map((call) => describeClient(call).length));
  const rows = spans.map(({ call, from, to }, nth) => {
    const [line, end] = hasReturned(call) ? ["─", "┤"] : ["┄", "?"];
    const bar = `${" ".repeat(2 * from)}├${line.repeat(2 * (to - from) - 1)}${end}`;
    const cells = [nth + 1, describeClient(call).padEnd(nameWidth), bar.padEnd(2 * last + 1)];
    return `  ${[...cells.filter(Boolean), describeCall(call)].join("  ")}`;
  });
  return [title, ...rows, ...notes].join("\n");
}

export function drawContradiction(contradiction: ContradictingCalls, key: unknown): string {
  const { title, notes } = summarize(contradiction, key);
  const { spans, last } = placeCalls(contradiction.calls);
  const x = (column: number): number => Math.round(LEFT + ((WIDTH - LEFT - 16) * column) / last);
  const rows = spans.flatMap(({ call, from, to }, nth) => {
    const top = 44 + nth * ROW;
    const colour = call === contradiction.culprit ? RED : BLUE;
    const style = hasReturned(call)
      ? `fill="${colour}"`
      : `fill="none" stroke="${colour}" stroke-dasharray="4 3"`;
    const words = `${nth + 1}. ${describeCall(call)}`;
    return [
      text(LEFT - 10, top + 29, describeClient(call), END),
      from < last / 2 ? text(x(from), top + 12, words) : text(x(to), top + 12, words, END),
      withTooltip(words, box(x(from), top + 18, x(to) - x(from), 14, style)),
    ];
  });
  const bottom = 64 + spans.length * ROW;
  return documentOf({ title, width: WIDTH, height: bottom + notes.length * LINE, left: 16 }, [
    ...rows,
    ...notes.map((note, nth) => text(16, bottom + nth * LINE, note)),
  ]);
}
