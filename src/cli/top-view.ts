// Formats the screen of `cairn top`: the current state of the cluster and its recent throughput.

import type { GroupRow, TopicOverview } from "../console/view/model.ts";
import { grouped, plural } from "../core/base/encoding/counts.ts";
import { columnsOf, fitted, paint } from "../terminal/terminal.ts";

export interface TopMember {
  readonly name: string;
  readonly address: string;
  /** Such as serving or opening, or why the member does not answer. */
  readonly state: string;
  readonly answers: boolean;
  readonly role: string;
  readonly term: number;
  readonly startOffset: number;
  readonly endOffset: number;
  /** Entries that are not on its disk yet. */
  readonly unsynced: number;
  /** Records committed on this member per second. */
  readonly recordsPerSecond: number;
  /** The response time. */
  readonly ms: number;
}

export interface Top {
  readonly members: readonly TopMember[];
  /** Offsets per second of the whole cluster, one sample per second, oldest first. */
  readonly history: readonly number[];
  readonly at: Date;
  /** The busiest first. Absent while the cluster does not list them. */
  readonly topics?: readonly TopicOverview[] | undefined;
  /** The one with the most lag first. */
  readonly groups?: readonly GroupRow[] | undefined;
}

type Stream = { readonly isTTY?: boolean; readonly columns?: number; readonly rows?: number };

const ROWS_USUAL = 24;
/** Lines above and below the members. */
const REST_ROWS = 8;
const BARS = ["▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"] as const;

/** The lines of the screen. They fit its width and height. */
export function drawTop(
  { members, history, at, topics = [], groups = [] }: Top,
  stream: Stream,
): readonly string[] {
  const columns = columnsOf(stream);
  const leader = leaderOf(members);
  const answering = members.filter(({ answers }) => answers);
  const end = Math.max(0, ...answering.map(({ endOffset }) => endOffset));
  const start = Math.max(0, ...answering.map(({ startOffset }) => startOffset));
  const leads =
    leader === null
      ? paint("red", "no leader", stream)
      : `${paint("green", leader.name, stream)} leads term ${leader.term}`;
  const time = at.toTimeString().slice(0, 8);
  const now = history.at(-1) ?? 0;
  const lines = [
    `${paint("bold", "cairn top", stream)}  ${time}  ${counted(members, answering)}, ${leads}`,
    `log        ${grouped(start)} .. ${grouped(end)}`,
    `offsets/s  ${grouped(now).padStart(9)}  ${sparkline(history, columns - 24)}`,
    "",
    paint("bold", headOf(columns), stream),
    ...rowsThatFit(members, stream).map((member) => rowOf(member, end, columns, stream)),
  ];
  const room = (stream.rows ?? ROWS_USUAL) - REST_ROWS - members.length;
  const lags = tableOf(
    ["group", "members", "lag"],
    groups.map((group) => [group.name, group.members, group.lag]),
    Math.max(Math.floor(room / 2), room - topics.length - 2),
    stream,
  );
  const rates = tableOf(
    ["topic", "partitions", "offsets", "offsets/s"],
    topics.map((topic) => [topic.name, topic.partitions, topic.records, topic.recordsPerSecond]),
    room - lags.length,
    stream,
  );
  return [...lines, ...rates, ...lags, "", paint("dim", "q quits", stream)];
}

const LIST_NAME_WIDTH = 30;
const NUMBER_WIDTH = 14;

/** An empty line, the titles, and as many rows as fit into `room` lines. */
function tableOf(
  [subject, ...titles]: readonly string[],
  rows: readonly (readonly [string, ...number[]])[],
  room: number,
  stream: Stream,
): string[] {
  const shown = rows.slice(0, Math.max(0, room - 2));
  if (shown.length === 0) return [];
  const lineOf = (name: string, cells: readonly string[]) =>
    [fitted(name, LIST_NAME_WIDTH), ...cells.map((cell) => cell.padStart(NUMBER_WIDTH))]
      .join("")
      .slice(0, columnsOf(stream));
  const share = shown.length < rows.length ? ` (${shown.length} of ${grouped(rows.length)})` : "";
  const body = shown.map(([name, ...numbers]) =>
    lineOf(
      name,
      numbers.map((n) => grouped(n)),
    ),
  );
  return ["", paint("bold", lineOf(subject + share, titles), stream), ...body];
}

function counted(members: readonly TopMember[], answering: readonly TopMember[]): string {
  const count = plural(members.length, "member");
  return answering.length === members.length ? count : `${count}, ${answering.length} answer`;
}

/** If two members claim to lead, the one with the later term. */
function leaderOf(members: readonly TopMember[]): TopMember | null {
  const leaders = members.filter(({ role, answers }) => role === "leader" && answers);
  return leaders.toSorted((one, other) => other.term - one.term)[0] ?? null;
}

function rowsThatFit(members: readonly TopMember[], stream: Stream): readonly TopMember[] {
  const room = Math.max(1, (stream.rows ?? ROWS_USUAL) - REST_ROWS);
  return members.toSorted((a, b) => (a.name < b.name ? -1 : 1)).slice(0, room);
}

/** The columns after the name. They fit 80 columns. */
const TITLES = ["role", "term", "end", "behind", "unsynced", "offs/s", "answer"] as const;
const WIDTHS = [9, 5, 11, 7, 8, 8, 7] as const;
const NAME_WIDTH = 10;

function headOf(columns: number): string {
  const titles = TITLES.map((title, at) => title.padStart(WIDTHS[at] ?? 0));
  return ["member".padEnd(NAME_WIDTH), ...titles].join(" ").slice(0, columns);
}

function rowOf(member: TopMember, end: number, columns: number, stream: Stream): string {
  const { name, answers, state, role, term, endOffset, unsynced, recordsPerSecond, ms } = member;
  const short = fitted(name, NAME_WIDTH);
  if (!answers) return paint("red", `${short} ${state}`, stream);
  const cells = [
    state === "serving" ? role : state,
    String(term),
    grouped(endOffset),
    grouped(end - endOffset),
    grouped(unsynced),
    grouped(recordsPerSecond),
    `${ms} ms`,
  ].map((text, at) => text.padStart(WIDTHS[at] ?? 0));
  const line = [short, ...cells].join(" ").slice(0, columns);
  return role === "leader" && state === "serving" ? paint("green", line, stream) : line;
}

/** Draws the samples as bars, scaled to the highest. The newest is last. */
export function sparkline(samples: readonly number[], width: number): string {
  const shown = samples.slice(-Math.max(1, width));
  const highest = Math.max(...shown, 1);
  return shown
    .map((sample) => BARS[Math.min(BARS.length - 1, Math.floor((sample / highest) * BARS.length))])
    .join("");
}
