// Draws a run as SVG: a track for each node with its role, its crashes and partitions, and below
// them the growth of the logs and the outcomes of appends. Tooltips explain the shapes. Equal plans
// give equal drawings.

import type { Instant, NodeId } from "../../src/core/base/ids.ts";
import { ruleOf } from "../checks/violation.ts";
import type { RunReport } from "../run.ts";
import { describeStoryEvent } from "../story/story-event.ts";
import type {
  DrawingRecorder,
  DrawnCut,
  DrawnLogEnd,
  LaneRole,
  Stretch,
  Track,
} from "./drawing-recorder.ts";
import { isFrame } from "./format.ts";
import { describeOutcome } from "./report.ts";
import { COLOURS, documentOf, END, group, MIDDLE, round, rule, text, withTooltip } from "./svg.ts";

const WIDTH = 1000;
const LEFT = 76;
const RIGHT = 984;
const TOP = 62;
const TRACK = 40;
const BAR = 18;
const PANEL = 110;
const GAP = 46;

const INK = "#222222";
const [, BLUE = "", RED = "", GREEN = "", PINK = "", ORANGE = ""] = COLOURS;
/** The estimated width of a letter. */
const LETTER = 6.3;
const LINE = 17;

const SHADES: Readonly<Record<LaneRole, string>> = {
  leader: BLUE,
  follower: "#b9d7ea",
  learner: "#d5ecdf",
  outside: "#efe9f5",
  "pre-candidate": "#f7dc9a",
  candidate: ORANGE,
  paused: "#c4c4c4",
  down: "#ffffff",
  failed: "#ffffff",
};

export type Scale = (at: Instant) => number;

/** The shapes of one more track, which is drawn above those of the nodes. */
export type DrawnLane = (x: Scale, end: Instant) => string[];

/** `name` is for example "seed 42". */
export function drawingOf(
  sketch: DrawingRecorder,
  report: RunReport,
  name: string,
  title: string = titleOf(report, name),
  lanes: readonly DrawnLane[] = [],
): string {
  const end = Math.max(report.simulatedMs * 1000, 1) as Instant;
  const x: Scale = (at) => round(LEFT + ((RIGHT - LEFT) * Math.min(at, end)) / end);
  const hasClusters = sketch.tracks.some(({ clusters }) =>
    clusters.some(({ number }) => number > 1),
  );
  const tracks = [
    ...lanes.map((lane) => lane(x, end)),
    ...sketch.tracks.map((track) => [
      ...trackOf(track, sketch, x, end),
      ...(hasClusters ? labelClusters(track, x) : []),
    ]),
  ].map((shapes, nth) => group(TOP + nth * TRACK, shapes));
  const logsTop = TOP + tracks.length * TRACK + GAP;
  const answersTop = logsTop + PANEL + GAP;
  const bottom = answersTop + PANEL / 2;
  const legend = drawLegend();
  const factsTop = bottom + 54 + legend.length * LINE;
  const facts = describeFailure(report);
  const height = factsTop + facts.length * LINE;
  return documentOf({ title, width: WIDTH, height, left: LEFT }, [
    plannedFaultsOf(sketch, x),
    ...ticksOf(end, x, bottom),
    ...tracks,
    group(logsTop, logsOf(sketch, x, end)),
    group(answersTop, answersOf(sketch, x)),
    ...turningPointsOf(sketch, report, x, logsTop - GAP + 6, bottom),
    ...legend.map((row, nth) => group(bottom + 30 + nth * LINE, row)),
    ...facts.map((line, nth) => text(LEFT, factsTop + nth * LINE, line, fill(RED))),
  ]);
}

/** The broken rule and its facts, in lines that fit the picture. */
function describeFailure({ violation }: RunReport): string[] {
  if (violation === null) return [];
  const promise = ruleOf(violation.property);
  const facts = violation.facts.filter((fact) => !isFrame(fact));
  const line = new RegExp(`\\S.{0,${Math.floor((RIGHT - LEFT) / LETTER)}}(?= |$)|\\S+`, "g");
  return [
    ...(promise === null ? [] : [`Rule: ${promise}`]),
    ...facts.map((fact, nth) => `${nth + 1}. ${fact}`),
  ].flatMap((words) => words.match(line) ?? []);
}

/** Names the cluster above a track, from where the node belongs to it. */
function labelClusters({ clusters }: Track, x: Scale): string[] {
  return clusters.map(({ at, number }) => {
    const words = `cluster ${number}`;
    return text(Math.min(x(at), RIGHT - words.length * LETTER), -3, words, 'font-size="10"');
  });
}

function titleOf(report: RunReport, name: string): string {
  const { violation } = report;
  const outcome = describeOutcome(report, name, null);
  return violation === null
    ? outcome
    : `${outcome.split(":")[0]}: ${violation.property} does not hold`;
}

const fill = (colour: string): string => `fill="${colour}"`;

export function box(
  x: number,
  y: number,
  width: number,
  height: number,
  attributes: string,
): string {
  return `<rect x="${x}" y="${y}" width="${round(width)}" height="${height}" ${attributes}/>`;
}

const seconds = (at: Instant): string => `${(at / 1_000_000).toFixed(3)} s`;

/** A small mark above the tracks for each fault. */
function plannedFaultsOf({ mishaps }: DrawingRecorder, x: Scale): string {
  const marks = mishaps.flatMap(({ at, fault }) => {
    if (typeof fault !== "string" && fault.isVoid === true) return [];
    const words = typeof fault === "string" ? fault : describeStoryEvent(fault);
    return withTooltip(`${seconds(at)}: ${words}`, box(x(at) - 1, TOP - 20, 3, 9, fill(RED)));
  });
  return [text(LEFT - 10, TOP - 11, "faults", END), ...marks].join("");
}

/** Marks of the time axis, at round values. */
function ticksOf(end: Instant, x: Scale, bottom: number): string[] {
  const steps = [0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 60, 120, 300, 600, 1200, 3600];
  const step = steps.find((each) => end / 1_000_000 / each <= 14) ?? 7200;
  const count = Math.floor(end / 1_000_000 / step) + 1;
  return Array.from({ length: count }, (_, nth) => {
    const at = x((nth * step * 1_000_000) as Instant);
    const label = text(at, bottom + 16, `${round(nth * step)} s`, MIDDLE);
    return `${rule(at, TOP - 8, at, bottom)}${label}`;
  });
}

function trackOf(track: Track, { cuts }: DrawingRecorder, x: Scale, end: Instant): string[] {
  const { name, stretches, incidents, starved } = track;
  const bars = stretches.map((stretch, nth) => {
    return barOf(name, stretch, x, stretches[nth + 1]?.at ?? end);
  });
  const marks = incidents.map(({ at, event }) =>
    withTooltip(`${seconds(at)}: ${describeStoryEvent(event)}`, incidentOf(event.kind, x(at))),
  );
  return [
    text(LEFT - 10, 13, name, END),
    ...bars,
    ...starved.map(({ begin, end: until }) =>
      withTooltip(
        `${name} is starved of CPU, ${seconds(begin)} to ${seconds(until ?? end)}`,
        box(x(begin), -5, x(until ?? end) - x(begin), 4, fill(SHADES.paused)),
      ),
    ),
    ...cuts.flatMap((cut) => cutOf(name, cut, x, end)),
    ...marks,
  ];
}

function barOf(name: NodeId, { at, stance, term }: Stretch, x: Scale, until: Instant): string {
  const width = x(until) - x(at);
  if (stance === "failed") return text(x(at) + 12, 13, "fails for good", fill(RED));
  const isDown = stance === "down";
  const outline = isDown ? ' stroke="#bbbbbb" stroke-dasharray="2 3"' : "";
  const bar = box(
    x(at),
    isDown ? BAR / 2 : 0,
    width,
    isDown ? 0.5 : BAR,
    fill(SHADES[stance]) + outline,
  );
  const role = stance === "outside" ? "is no member" : `${stance}, term ${term}`;
  const words = `${name} ${isDown ? "is down" : role}, ${seconds(at)} to ${seconds(until)}`;
  if (stance !== "leader" || width < 7 * String(term).length + 4) return withTooltip(words, bar);
  return withTooltip(
    words,
    bar,
    text(x(at) + 3, 13, String(term), `${fill("#ffffff")} font-size="11"`),
  );
}

/** A cross for a crash, a ring for damage to a disk. */
export function incidentOf(kind: string, at: number): string {
  if (kind === "crash" || kind === "stop")
    return `<path d="M${at - 4} 5l8 8m0 -8l-8 8" stroke="${RED}" stroke-width="2.2" fill="none"/>`;
  return `<circle cx="${at}" cy="9" r="4" fill="#ffffff" stroke="${RED}" stroke-width="2"/>`;
}

/** A line below a node that is cut off; a dashed one if frames still pass in one direction. */
function cutOf(
  name: NodeId,
  { from, to, isBothWays, begin, end }: DrawnCut,
  x: Scale,
  last: Instant,
): string[] {
  const isAffected = from.includes(name) || (!isBothWays && to.includes(name));
  if (!isAffected) return [];
  const until = end ?? last;
  const way = isBothWays ? "and" : "does not reach";
  const words = `${from.join(" ")} ${way} ${to.join(" ")}${isBothWays ? " are cut off from each other" : ""}`;
  const dash = isBothWays ? "" : ' stroke-dasharray="5 3"';
  const line = `<path d="M${x(begin)} ${BAR + 5}H${Math.max(x(until), x(begin) + 2)}" stroke="${RED}" stroke-width="3"${dash}/>`;
  return [withTooltip(`${words}, ${seconds(begin)} to ${seconds(until)}`, line)];
}

function logsOf({ tracks, commits }: DrawingRecorder, x: Scale, end: Instant): string[] {
  const all = [...tracks.flatMap(({ extents }) => extents), ...[...commits.values()].flat()];
  const most = Math.max(1, ...all.map(({ lastIndex }) => lastIndex));
  const y = (index: number) => round(PANEL - (PANEL * index) / most);
  const lines = tracks.map(({ name, extents }) => {
    const line = `<path d="${stepsOf(extents, x, y, end)}" fill="none" stroke="${BLUE}" stroke-opacity="0.45"/>`;
    return withTooltip(`the last entry in the log of ${name}`, line);
  });
  const committed = [...commits].map(([cluster, extents]) => {
    const line = `<path d="${stepsOf(extents, x, y, end)}" fill="none" stroke="${INK}" stroke-width="2"/>`;
    const top = y(extents.at(-1)?.lastIndex ?? 0) - 4;
    const label =
      commits.size > 1 && extents.length > 0 ? text(RIGHT, top, `cluster ${cluster}`, END) : "";
    return withTooltip("the last entry that is committed", line, label);
  });
  return [
    text(LEFT - 10, 10, "entries", END),
    text(LEFT - 10, 26, String(most), END),
    ...lines,
    ...committed,
  ];
}

/** At most one step per pixel: the last one. */
function stepsOf(
  extents: readonly DrawnLogEnd[],
  x: Scale,
  y: (index: number) => number,
  end: Instant,
): string {
  const byPlace = new Map<number, number>();
  for (const { at, lastIndex } of extents) byPlace.set(Math.round(x(at)), y(lastIndex));
  const corners = [...byPlace].map(([across, up]) => `H${across}V${up}`);
  return `M${LEFT} ${y(0)}${corners.join("")}H${x(end)}`;
}

/** Outcomes of appends, in columns of a few pixels: ok above, failed or unknown below. */
function answersOf({ answers }: DrawingRecorder, x: Scale): string[] {
  const width = 4;
  const [good, bad] = [new Map<number, number>(), new Map<number, number>()];
  for (const { at, outcome } of answers) {
    const place = Math.floor(x(at) / width) * width;
    const counts = outcome === "ok" ? good : bad;
    counts.set(place, (counts.get(place) ?? 0) + 1);
  }
  const most = Math.max(1, ...good.values(), ...bad.values());
  const room = PANEL / 4;
  const bar = (place: number, count: number, isGood: boolean) => {
    const height = Math.max(1, round((room * count) / most));
    const what = isGood ? "acknowledged" : "failed or unknown";
    const shape = box(
      place,
      isGood ? room - height : room,
      width - 1,
      height,
      fill(isGood ? GREEN : PINK),
    );
    return withTooltip(`${count} ${what}`, shape);
  };
  return [
    text(LEFT - 10, 16, "appends", END),
    ...[...good].map(([place, count]) => bar(place, count, true)),
    ...[...bad].map(([place, count]) => bar(place, count, false)),
  ];
}

function turningPointsOf(
  sketch: DrawingRecorder,
  report: RunReport,
  x: Scale,
  below: number,
  bottom: number,
): string[] {
  const { violation } = report;
  const points = [
    { at: sketch.healedAt, words: "faults over", colour: INK },
    { at: sketch.recoveredAt, words: "recovered", colour: GREEN },
    { at: violation?.at ?? null, words: violation?.property ?? "", colour: RED },
  ];
  return points.flatMap(({ at, words, colour }, nth) => {
    if (at === null) return [];
    const place = x(at);
    const isLate = place > (LEFT + RIGHT) / 2;
    const side = isLate ? `${fill(colour)} ${END}` : fill(colour);
    const label = text(place + (isLate ? -5 : 5), below + nth * 14, words, side);
    const line = `<path d="M${place} ${TOP - 8}V${bottom}" stroke="${colour}" stroke-dasharray="4 3"/>`;
    return [withTooltip(`${seconds(at)}: ${words}`, line), label];
  });
}

/** The rows of the legend: roles, faults, and the panels below the tracks. */
function drawLegend(): string[][] {
  const patch = (colour: string) => box(0, 3, 16, 11, fill(colour));
  const line = (colour: string, more: string) => `<path d="M0 9h16" stroke="${colour}" ${more}/>`;
  const roles = ["follower", "learner", "pre-candidate", "candidate", "paused"] as const;
  const rows: (readonly [shape: string, words: string])[][] = [
    [
      [patch(SHADES.leader), "leader, with its term"],
      ...roles.map((role) => [patch(SHADES[role]), role] as const),
      [patch(SHADES.outside), "no member"],
      [line("#bbbbbb", 'stroke-dasharray="2 3"'), "down"],
    ],
    [
      [box(7, 4, 3, 9, fill(RED)), "a fault begins"],
      [box(0, 7, 16, 4, fill(SHADES.paused)), "starved of CPU"],
      [incidentOf("crash", 8), "crash or stop"],
      [incidentOf("rot", 8), "damaged disk"],
      [line(RED, 'stroke-width="3"'), "cut off"],
      [line(RED, 'stroke-width="3" stroke-dasharray="5 3"'), "cut off one way"],
    ],
    [
      [line(BLUE, 'stroke-opacity="0.45"'), "end of a node's log"],
      [line(INK, 'stroke-width="2"'), "committed"],
      [patch(GREEN), "acknowledged appends"],
      [patch(PINK), "failed or unknown appends"],
    ],
  ];
  return rows.map((row) => {
    let next = LEFT;
    return row.map(([shape, words]) => {
      const at = round(next);
      next += 36 + words.length * LETTER;
      return `<g transform="translate(${at} 0)">${shape}${text(21, 13, words)}</g>`;
    });
  });
}
