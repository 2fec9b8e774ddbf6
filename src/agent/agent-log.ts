// The agent's log: one JSON object per line on standard output, written by pino. Also keeps the
// last turns of the node, which are logged if it stops because of a bug.

import pino, { type DestinationStream, type Logger } from "pino";
import { FILE_BULKHEADS } from "../adapters/bulkhead.ts";
import { standardOutlet } from "../adapters/telemetry/line-outlet.ts";
import { LineWriter } from "../adapters/telemetry/line-writer.ts";
import { visibleLines } from "../core/base/encoding/visible-text.ts";
import type { Recorder } from "../core/node/ports.ts";
import type { NodeEvent, NodeOutput } from "../core/node/protocol.ts";
import { isJournalOutput, JOURNAL_PREFIXES } from "./systemd.ts";

export interface AgentLog {
  readonly logger: Logger;
  /** Lines that were dropped because the output was not read in time. */
  readonly dropped: () => number;
}

export function openAgentLog(level: string, facts: Record<string, unknown>): AgentLog {
  const onDropped = (lines: number) => logger.warn({ lines }, "log-lines-dropped");
  const writer = new LineWriter(standardOutlet(1), { onDropped });
  // Writes the last lines at every exit; they are the ones that explain it.
  process.on("exit", () => {
    writer.flushSync();
    // Node waits for its threads before it exits, so only a signal ends a process with a hung one.
    if (Object.values(FILE_BULKHEADS).some(({ isHung }) => isHung))
      process.kill(process.pid, "SIGKILL");
  });
  const logger = pino(
    {
      level,
      base: facts,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    destinationOf(writer),
  );
  return { logger, dropped: () => writer.dropped };
}

/** pino sets `lastLevel` before each line if the destination has this symbol. */
function destinationOf(writer: LineWriter): DestinationStream {
  const prefixes = isJournalOutput() ? JOURNAL_PREFIXES : {};
  return {
    [Symbol.for("pino.metadata")]: true,
    lastLevel: 0,
    write(line: string) {
      // JSON leaves some characters unescaped that a terminal would obey.
      writer.write((prefixes[this.lastLevel] ?? "") + visibleLines(line), this.lastLevel);
    },
    /** pino calls this after a fatal line. */
    flushSync: () => writer.flushSync(),
  } as DestinationStream & { lastLevel: number };
}

const TURNS_KEPT = 32;

/** A turn as it is kept: only kinds and counts, so that it keeps no data in memory. */
interface Turn {
  readonly now: number;
  readonly kinds: readonly string[];
  rang: boolean;
  /** Null: nothing was decided. Empty: the turn did not finish. */
  counts: readonly number[] | null;
}

/** In the order of `countsOf`. */
const COUNTED = ["disk", "dial", "send", "close", "answer"];
const UNFINISHED: readonly number[] = [];

/** Keeps a summary of the last turns: their events and what the node decided. */
export class LastTurns implements Recorder {
  readonly #turns: Turn[] = [];
  #next = 0;
  #turn: Turn = { now: 0, kinds: [], rang: false, counts: UNFINISHED };

  turnBegins(now: number, events: readonly NodeEvent[]): void {
    // PERF: this runs at every turn, so strings are made only when somebody reads them.
    this.#turn = { now, kinds: events.map(({ kind }) => kind), rang: false, counts: UNFINISHED };
  }

  turnEnds(rang: boolean, output: NodeOutput | null): void {
    this.#turn.rang = rang;
    this.#turn.counts = output === null ? null : countsOf(output);
    this.#turns[this.#next] = this.#turn;
    this.#next = (this.#next + 1) % TURNS_KEPT;
  }

  /** Oldest first. A turn that did not finish comes last. */
  take(): string[] {
    const ordered = [...this.#turns.slice(this.#next), ...this.#turns.slice(0, this.#next)];
    const unfinished = this.#turn.counts === UNFINISHED ? [this.#turn] : [];
    return [...ordered, ...unfinished].map(describeTurn);
  }
}

function countsOf({ operations, dials, sends, closes, answers }: NodeOutput): readonly number[] {
  return [operations.length, dials.length, sends.length, closes.length, answers.length];
}

function describeTurn({ now, kinds, rang, counts }: Turn): string {
  const some = COUNTED.map((what, at) => [counts?.[at] ?? 0, what] as const)
    .filter(([count]) => count > 0)
    .map(([count, what]) => `${count} ${what}`);
  const decided = counts === UNFINISHED ? "?" : some.length === 0 ? "nothing" : some.join(", ");
  return `${now}: ${kinds.join(" ")}${rang ? " deadline" : ""} -> ${decided}`;
}

/** Passes each turn to several recorders, in order. */
export class Recorders implements Recorder {
  readonly #all: readonly Recorder[];

  constructor(all: readonly Recorder[]) {
    this.#all = all;
  }

  turnBegins(...turn: Parameters<Recorder["turnBegins"]>): void {
    for (const recorder of this.#all) recorder.turnBegins(...turn);
  }

  turnEnds(...turn: Parameters<Recorder["turnEnds"]>): void {
    for (const recorder of this.#all) recorder.turnEnds(...turn);
  }
}
