// Chooses the few events that explain a violation, out of thousands: those around its moments, the last
// faults and elections before them, and what happened to the things that its facts name.

import type { FormattedEvent } from "../observe/event-formatter.ts";
import { describeInFull } from "../observe/full-values.ts";
import { findEntriesAndFiles, findNames, type Mention } from "./fact-references.ts";

/** An event of a cluster, or a call that a fuzzer has made. */
export interface PastEvent extends Pick<FormattedEvent, "kind" | "what" | "value"> {
  /** The instant; in a fuzzer, the number of the step. */
  readonly at: number;
  readonly node: string | null;
}

/** A time that matters for a failure. */
export interface KeyMoment {
  readonly at: number;
  /** The line that marks it among the events. */
  readonly label: string;
  /** The facts that speak of it. */
  readonly facts: readonly string[];
  /** Whether the failure was noticed then. */
  readonly isEnd: boolean;
}

/** The chosen events, each with the number of equal ones that it stands for. */
type Chosen = Map<PastEvent, number>;

/** Each layer has its own share of a moment's lines, so that heartbeats cannot hide a handler. */
const LAYERS: readonly { kinds: RegExp; before: number; after: number }[] = [
  { kinds: /^program$/, before: 14, after: 3 },
  { kinds: /^(request|answer|kafka-ask|kafka-reply)$/, before: 10, after: 2 },
  { kinds: /^entry$/, before: 8, after: 1 },
  { kinds: /^store$/, before: 6, after: 1 },
  { kinds: /^log$/, before: 3, after: 0 },
];
/** The lines for all other kinds: messages, disks and timers, or the calls of a fuzzer. */
const OTHERS_AT_END = 24;
const OTHERS_AT_MOMENT = 6;
/** Several moments divide the lines of one, down to this share. */
const SHARE_MIN = 0.5;
const LANDMARKS_MAX = 10;
/** A quiet program keeps its last steps beside a busy one. */
const STEPS_PER_PROGRAM = 3;
const PROGRAMS_MAX = 6;
const MENTIONS_MAX = 12;
const MENTIONS_PER_NAME = 5;
/** The answer that a fact refers to is among so many before its moment. */
const ANSWERS_SEARCHED = 12;
const VALUE_INDENT = 25;
/** A long run keeps only its end. */
const KEPT_MAX = 200_000;

/** The kinds of answers, each with the kind of its request. */
const REQUEST_KINDS: Readonly<Record<string, string>> = {
  answer: "request",
  "kafka-reply": "kafka-ask",
  result: "call",
  output: "take",
};
/** These concern the whole cluster, whichever node they happen on. */
const SHARED_KINDS = /^(entry|store)$/;
const LANDMARK_KINDS =
  /^(start|crash|stop|pause|resume|cut|mend|heal|fault|rot|damage|warning|write-lost|disk-(lost|replaced))$/;
const LANDMARK_WORDS =
  /truncat|install|: failed, (?!ENOENT)|^term [1-9]|(?<!^term 0, )becomes (leader|follower)/;
const PROGRAM_FAULTS = /is cut off|is connected again|has lost partition|meets the fault/;
/** These have the words of a landmark by chance. */
const WORDY_KINDS = /^(program|call|result|output)$/;
/** These say little, and there are many. */
const ROUTINE =
  /^take-frame |^entry \S+ \S+ (digest|noop)|^log (peer-link-up|leader-changed|became-leader)|^disk-(submit|done) (read|space|size|list)(?!.*: failed, (?!ENOENT))/;
/** The order of these matters, so each one is shown even if an equal one follows. */
const NEVER_FOLDED = /^(disk-|turn$|call$)/;

const INSTANCE_ID = /\/[0-9a-f]{32}/g;

/** Collects events, and forgets the oldest if there are too many. */
export class PastEvents {
  readonly all: PastEvent[] = [];

  readonly add = ({ at, node, kind, what, value }: PastEvent): void => {
    if (this.all.length === 2 * KEPT_MAX) this.all.splice(0, KEPT_MAX);
    if (!ROUTINE.test(`${kind} ${what}`)) this.all.push({ at, node, kind, what, value });
  };
}

/** The chosen events of `nodes` in their order, with a line for each moment. `describe` formats one. */
export function describeChosenEvents(
  all: readonly PastEvent[],
  nodes: readonly string[],
  facts: readonly string[],
  moments: readonly KeyMoment[],
  describe: (event: PastEvent) => string,
): string[] {
  const events = withoutDoneSubmits(all.filter((event) => concerns(event, nodes)));
  const names = findNames(facts);
  const latest = Math.max(...moments.map(({ at }) => at));
  const past = events.filter(({ at }) => at <= latest);
  const share = Math.max(SHARE_MIN, 1 / moments.length);
  const exchanges = moments.flatMap((moment) => findExchanges(events, moment));
  const chosen: Chosen = new Map([
    ...exchanges.flat().map(once),
    ...chooseRelated(past, facts, names),
    ...moments.flatMap((moment) => chooseAround(events, moment, share)),
  ]);
  const expanded = new Set(exchanges.map(([answer]) => answer));
  const isNamedEntry = findEntriesAndFiles(facts);
  for (const event of chosen.keys())
    if (event.kind === "entry" && event.what.includes("…") && isNamedEntry(event.what))
      expanded.add(event);
  const describeChosen = (event: PastEvent): string[] => {
    const times = chosen.get(event) ?? 0;
    const line = describe(event) + (times > 1 ? ` (the last of ${times})` : "");
    return [line, ...(expanded.has(event) ? describeHidden(event) : [])];
  };
  const rows = [
    ...events
      .filter((event) => chosen.has(event))
      .map((event) => ({ at: event.at, lines: describeChosen(event) })),
    ...moments.map(({ at, label }) => ({ at, lines: [`  ^^^ ${label}`] })),
  ];
  return rows
    .sort((one, other) => one.at - other.at)
    .flatMap(({ lines }) => lines.map((line) => line.replace(INSTANCE_ID, "")));
}

function chooseAround(
  events: readonly PastEvent[],
  { at, isEnd }: KeyMoment,
  share: number,
): [PastEvent, number][] {
  const byLayer = Map.groupBy(events, ({ kind }) => LAYERS.find(({ kinds }) => kinds.test(kind)));
  return [...byLayer].flatMap(([layer, own]) => {
    const { before, after } = layer ?? {
      before: isEnd ? OTHERS_AT_END : OTHERS_AT_MOMENT,
      after: 0,
    };
    const end = own.findLastIndex((event) => event.at <= at) + 1;
    return [
      ...lastDistinct(own.slice(0, end), Math.ceil(before * share)),
      ...own.slice(end, end + Math.floor(after * share)).map(once),
    ];
  });
}

/** The last faults and elections, and the last events of each thing that the facts name. */
function chooseRelated(
  events: readonly PastEvent[],
  facts: readonly string[],
  names: readonly Mention[],
): [PastEvent, number][] {
  const select = (mentions: Mention) => events.filter(({ what }) => mentions(what));
  const ofEntries = select(findEntriesAndFiles(facts));
  const steps = events.filter(({ kind }) => kind === "program");
  const programs = Map.groupBy(steps.toReversed(), ({ what }) => what.split(":", 1)[0]);
  return [
    ...steps
      .filter(({ what }) => PROGRAM_FAULTS.test(what))
      .slice(-PROGRAMS_MAX)
      .map(once),
    ...programs
      .values()
      .take(PROGRAMS_MAX)
      .flatMap((own) => own.slice(0, STEPS_PER_PROGRAM).map(once)),
    ...events.filter(isLandmark).slice(-LANDMARKS_MAX).map(once),
    ...events.filter(({ kind }) => kind === "client").map(once),
    ...ofEntries
      .filter(({ kind }) => kind === "entry")
      .slice(-MENTIONS_MAX)
      .map(once),
    ...lastDistinct(ofEntries, MENTIONS_MAX),
    ...names.map(select).flatMap((own) => [
      ...lastDistinct(
        own.filter(({ kind }) => kind === "entry"),
        MENTIONS_PER_NAME,
      ),
      ...lastDistinct(own, MENTIONS_PER_NAME),
    ]),
  ];
}

/**
 * The answers that the facts refer to, each followed by its request: those of the moment itself, or
 * else the last ones before it that have a name of its facts. Without such names, the last ones.
 */
function findExchanges(
  events: readonly PastEvent[],
  { at, facts }: KeyMoment,
): [answer: PastEvent, ...request: PastEvent[]][] {
  const names = findNames(facts);
  return Object.keys(REQUEST_KINDS).flatMap((kind) => {
    const exchanges = events
      .filter((event) => event.kind === kind && event.at <= at && event.value !== undefined)
      .slice(-ANSWERS_SEARCHED)
      .map((answer): [PastEvent, ...PastEvent[]] => [answer, ...findRequest(events, answer)]);
    const ofMoment = exchanges.filter(([answer]) => answer.at === at);
    const candidates = ofMoment.length > 0 ? ofMoment : exchanges;
    const named = candidates.filter((exchange) => {
      const text = exchange.flatMap(({ value }) => describeInFull(value)).join(" ");
      return names.some((mentions) => mentions(text));
    });
    return (named.length > 0 ? named : candidates).slice(-1);
  });
}

/** The lines of an answer in full; none if its own line has it all. */
function describeHidden({ what, value }: PastEvent): string[] {
  const lines = describeInFull(value);
  if (
    what.includes(
      lines
        .join(" ")
        .replaceAll(/\bkind /g, "")
        .slice(1, -1),
    )
  )
    return [];
  return lines.map(
    (text, nth) => `${(nth === 0 ? "in full:" : "").padStart(VALUE_INDENT)} ${text}`,
  );
}

/** The request with the answer's number, if it has one. */
function findRequest(events: readonly PastEvent[], answer: PastEvent): PastEvent[] {
  const findNumber = ({ what }: PastEvent) => /^\S+ (#\d+)/.exec(what)?.[1];
  const [kind, number] = [REQUEST_KINDS[answer.kind], findNumber(answer)];
  if (number === undefined) return [];
  const request = events.findLast((each) => {
    const isEarlier = each.kind === kind && each.node === answer.node && each.at <= answer.at;
    return isEarlier && findNumber(each) === number;
  });
  return request === undefined ? [] : [request];
}

function concerns({ node, kind }: PastEvent, nodes: readonly string[]): boolean {
  return node === null || nodes.includes(node) || SHARED_KINDS.test(kind);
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

function once(event: PastEvent): [PastEvent, number] {
  return [event, 1];
}

/**
 * The last events, until `count` different ones. Of a repeated one, such as a heartbeat, only the first
 * and the last stay: the first may have caused something. The last has the number of all, others have 1.
 */
function lastDistinct(events: readonly PastEvent[], count: number): Chosen {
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
  return LANDMARK_KINDS.test(kind) || (!WORDY_KINDS.test(kind) && LANDMARK_WORDS.test(what));
}
