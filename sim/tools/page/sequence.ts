// Chooses the rows of a diagram of messages: what the nodes last sent and did before a moment.

import type { Caption, RunTimeline, Transmission } from "./timeline.ts";

const ROWS_MAX = 14;
const CAUSES_MAX = 3;

export type SequenceRow = { readonly at: number; times: number } & (
  | { readonly message: Transmission }
  | { readonly event: Caption & { readonly node: number } }
);

/**
 * The last rows up to `at` that concern one of `places`, in their order. A message that was repeated,
 * such as a heartbeat, has one row. The last wrong acts of any node have rows, however old they are.
 */
export function sequenceOf(
  timeline: RunTimeline,
  at: number,
  places: readonly number[],
): SequenceRow[] {
  const messages = timeline.transmissions
    .filter(
      ({ from, to, sentAt }) => sentAt <= at && (places.includes(from) || places.includes(to)),
    )
    .map((message) => ({ at: message.sentAt, times: 1, message }));
  const events = timeline.explanations.flatMap(({ node, ...event }) => {
    const isShown = event.at <= at && node !== null && (places.includes(node) || event.isCause);
    return isShown ? { at: event.at, times: 1, event: { ...event, node } } : [];
  });
  const rows = new Map<string, SequenceRow>();
  // What a node did in a turn comes before the messages of that turn.
  for (const row of [...events, ...messages].sort((a, b) => a.at - b.at).reverse()) {
    const shape = shapeOf(row, at);
    const later = rows.get(shape);
    if (later !== undefined) later.times++;
    else if (rows.size === ROWS_MAX) break;
    else rows.set(shape, row);
  }
  const causes = events.filter(({ event }) => event.isCause).slice(-CAUSES_MAX);
  const older = causes.filter((row) => !rows.has(shapeOf(row, at)));
  return [...older, ...[...rows.values()].reverse()];
}

export function hasArrived({ arrivedAt }: Transmission, at: number): boolean {
  return arrivedAt !== null && arrivedAt <= at;
}

function shapeOf(row: SequenceRow, at: number): string {
  if ("event" in row) return row.event.sentence;
  const { from, to, what } = row.message;
  return `${from} ${to} ${what} ${hasArrived(row.message, at)}`;
}
