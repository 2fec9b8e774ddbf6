// Chooses the few events that explain a violation, out of thousands: the last ones of the nodes that
// it names, their last faults and elections, and what happened to the entries and files that it names.

import type { FormattedEvent } from "../observe/event-formatter.ts";
import { isFrame } from "../observe/format.ts";
import type { Violation } from "../observe/observer.ts";

/** An event of a cluster, or a call that a fuzzer has made. */
export interface PastEvent extends Pick<FormattedEvent, "kind" | "what"> {
  /** The instant; in a fuzzer, the number of the step. */
  readonly at: number;
  readonly node: string | null;
}

const LAST_MAX = 20;
const LANDMARKS_MAX = 10;
const MENTIONS_MAX = 12;
const AT_INSTANT_MAX = 6;
/** A long run keeps only its end. */
const KEPT_MAX = 200_000;

const LANDMARK_KINDS =
  /^(start|crash|stop|pause|resume|cut|mend|heal|fault|rot|warning|write-lost|disk-(lost|replaced))$/;
const LANDMARK_WORDS = /truncat|install|: failed, (?!ENOENT)|^term \d|becomes (leader|follower)/;
/** These say little, and there are many. */
const ROUTINE = /^take-frame |^disk-(submit|done) (read|space|size|list)(?!.*: failed, (?!ENOENT))/;
/** The order of these matters, so each one is shown even if an equal one follows. */
const NEVER_FOLDED = /^(disk-|turn$|call$)/;

const INSTANCE_ID = /\/[0-9a-f]{32}/g;

/** Collects events, and forgets the oldest if there are too many. */
export class PastEvents {
  readonly all: PastEvent[] = [];

  readonly add = ({ at, node, kind, what }: PastEvent): void => {
    if (this.all.length === 2 * KEPT_MAX) this.all.splice(0, KEPT_MAX);
    if (!ROUTINE.test(`${kind} ${what}`)) this.all.push({ at, node, kind, what });
  };
}

/** The nodes that a violation names. If it names none, all of them. */
export function nodesNamed(
  { node, facts }: Pick<Violation, "facts"> & { readonly node: string | null },
  all: readonly string[],
): string[] {
  const words = new Set([node, ...(textOf(facts).match(/\bn\d+\b/g) ?? [])]);
  const named = all.filter((name) => words.has(name));
  return named.length === 0 ? [...all] : named;
}

/** The chosen events of `nodes` in their order, under headings. `describe` formats one. */
export function describeLastEvents(
  all: readonly PastEvent[],
  nodes: readonly string[],
  facts: readonly string[],
  describe: (event: PastEvent) => string,
): string[] {
  const events = withoutDoneSubmits(all.filter((event) => concerns(event, nodes)));
  const text = textOf(facts);
  const last = lastDistinct(events, LAST_MAX);
  const earlier = events.slice(
    0,
    events.findIndex((event) => last.has(event)),
  );
  const related = new Map([
    ...earlier.filter(isLandmark).slice(-LANDMARKS_MAX).map(once),
    ...atInstants(earlier, text).map(once),
    ...lastDistinct(earlier.filter(mentions(text)), MENTIONS_MAX),
  ]);
  const section = (heading: string, chosen: ReadonlyMap<PastEvent, number>) => {
    const lines = events.flatMap((event) => {
      const times = chosen.get(event) ?? 0;
      const line = () => describe(event).replace(INSTANCE_ID, "");
      return times === 0 ? [] : line() + (times > 1 ? ` (the last of ${times})` : "");
    });
    return lines.length === 0 ? [] : [heading, ...lines];
  };
  return [
    ...section("  earlier: faults, elections, and what the facts mention", related),
    ...section(
      "  at the end: all but reads of the disk, and of repeated ones the first and the last",
      last,
    ),
  ];
}

/** A fault belongs to no node, but may name the place of one. */
function concerns({ node, kind, what }: PastEvent, nodes: readonly string[]): boolean {
  if (node !== null) return nodes.includes(node);
  const place = kind === "fault" ? /, node (\d+)/.exec(what)?.[1] : undefined;
  return place === undefined || nodes.includes(`n${place}`);
}

/** An operation of the disk is shown when it is done, or else when it was submitted. */
function withoutDoneSubmits(events: readonly PastEvent[]): PastEvent[] {
  const done = new Set<string>();
  const kept = events.toReversed().filter(({ node, kind, what }) => {
    if (kind === "disk-done") done.add(`${node} ${what.slice(0, what.lastIndexOf(":"))}`);
    return kind !== "disk-submit" || !done.delete(`${node} ${what}`);
  });
  return kept.reverse();
}

function textOf(facts: readonly string[]): string {
  return facts.filter((fact) => !isFrame(fact)).join("\n");
}

function once(event: PastEvent): [PastEvent, number] {
  return [event, 1];
}

/**
 * The last events, until `count` different ones. Of a repeated one, such as a heartbeat, only the first
 * and the last stay: the first may have caused something. The last has the number of all, others have 1.
 */
function lastDistinct(events: readonly PastEvent[], count: number): Map<PastEvent, number> {
  const repeats = new Map<string | PastEvent, PastEvent[]>();
  for (const event of events.toReversed()) {
    const shape = NEVER_FOLDED.test(event.kind) ? event : shapeOf(event);
    const later = repeats.get(shape);
    if (later !== undefined) later.push(event);
    else if (repeats.size === count) break;
    else repeats.set(shape, [event]);
  }
  const times = new Map<PastEvent, number>();
  for (const all of repeats.values())
    times.set(all.at(-1) as PastEvent, 1).set(all[0] as PastEvent, all.length > 2 ? all.length : 1);
  return times;
}

function shapeOf({ node, kind, what }: PastEvent): string {
  return `${node} ${kind} ${what.replace(kind === "timer" ? /\d+/g : /(round |#|Id )\d+/g, "")}`;
}

function isLandmark({ kind, what }: PastEvent): boolean {
  return LANDMARK_KINDS.test(kind) || LANDMARK_WORDS.test(what);
}

/** Whether an event changes a file that `text` names, or carries or removes an entry that it names. */
function mentions(text: string): (event: PastEvent) => boolean {
  const files = text.match(/\d{20}\.\w+/g) ?? [];
  const found = text.matchAll(/(\d+)(?:@|\/t)\d|(?:[iI]ndex|entry|entries up to)`?(?: is)? (\d+)/g);
  const indexes = [...found].map(([, one, other]) => Number(one ?? other));
  return ({ what }) => {
    if (files.some((file) => what.includes(file))) return true;
    const [, first, last = first] = /entr(?:y|ies) (\d+)(?:-(\d+))?/.exec(what) ?? [];
    const [, exact] = /(?:truncate from|match|^durable|, durable) (\d+)/.exec(what) ?? [];
    return indexes.some((index) => {
      return (index >= Number(first) && index <= Number(last)) || index === Number(exact);
    });
  };
}

/** The history of clients is checked at the end, so its violations name earlier instants. */
function atInstants(events: readonly PastEvent[], text: string): PastEvent[] {
  return [...text.matchAll(/(\d+\.\d{6}) s/g)].flatMap(([, seconds]) => {
    const instant = Math.round(Number(seconds) * 1_000_000);
    return events.filter(({ at }) => at <= instant).slice(-AT_INSTANT_MAX);
  });
}
