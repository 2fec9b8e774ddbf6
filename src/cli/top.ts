// `cairn top`: asks all members every second and draws the result until q or Ctrl-C. top-view.ts
// formats the screen.

import { setTimeout as sleep } from "node:timers/promises";
import { stopperOf } from "../client/abort-signals.ts";
import { statusCall } from "../client/calls.ts";
import { CairnError, type ServerStatus } from "../client/client.ts";
import { Channel } from "../client/connection/channel.ts";
import { Monitor } from "../console/monitor.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { Output, renderLine } from "../terminal/terminal.ts";
import { describeCairnError, findTarget, type Target } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";
import { drawTop, type Top, type TopMember } from "./top-view.ts";

const POLL_INTERVAL_MS = 1_000;
const ANSWER_MS = 900;
/** The first answer needs a connection. */
const FIRST_ANSWER_MS = 3_000;
const HISTORY_MAX = 300;

/** q, Q, Ctrl-C and Ctrl-D. */
const QUIT_KEYS = [0x71, 0x51, 3, 4];

/** Switches to the terminal's second screen and hides the cursor. LEAVE restores both. */
const ENTER = "\u001b[?1049h\u001b[?25l";
const LEAVE = "\u001b[?25h\u001b[?1049l";
const HOME = "\u001b[H";
const CLEAR_LINE = "\u001b[K";
const CLEAR_BELOW = "\u001b[J";

export async function runTop(flags: OutputFlags): Promise<void> {
  const isDrawn = flags.json !== true;
  if (isDrawn && process.stdout.isTTY !== true) {
    const how = "use --json for one object per second, or `cairn members --watch` for changes";
    throw new CommandError(`top needs a terminal: ${how}`, EXIT.usage);
  }
  const target = findTarget(flags);
  const sampler = new Sampler(target);
  const output = new Output();
  const quit = untilQuit(output);
  try {
    // Errors at the start are printed on the normal screen.
    let top = await sampler.poll();
    if (isDrawn) await output.write(ENTER);
    while (!quit.aborted) {
      if (isDrawn) await output.write(pageOf(top));
      else await output.line(JSON.stringify(top));
      await sleep(POLL_INTERVAL_MS, undefined, { signal: quit }).catch(() => undefined);
      if (!quit.aborted) top = await sampler.poll();
    }
  } finally {
    sampler.close();
    if (process.stdin.isTTY === true) process.stdin.setRawMode(false);
    process.stdin.pause();
    if (isDrawn) process.stdout.write(LEAVE);
  }
  output.closed.throwIfAborted();
}

function pageOf(top: Top): string {
  const lines = drawTop(top, process.stdout).map((line) => `${renderLine(line)}${CLEAR_LINE}`);
  return `${HOME}${lines.join("\n")}\n${CLEAR_BELOW}`;
}

/** Aborted by q, Ctrl-C, SIGTERM, or when the reader of the output has gone. */
function untilQuit(output: Output): AbortSignal {
  const quit = stopperOf(undefined, ["SIGINT", "SIGTERM"]);
  const { stdin } = process;
  if (stdin.isTTY === true) {
    stdin.setRawMode(true);
    // In raw mode Ctrl-C is an ordinary key.
    stdin.on("data", (keys: Buffer) => {
      if (keys.some((key) => QUIT_KEYS.includes(key))) quit.abort();
    });
  }
  return AbortSignal.any([quit.signal, output.closed]);
}

interface Sample {
  readonly endOffset: number;
  readonly atMs: number;
}

/** Asks every member for its own state, over connections that stay open. */
class Sampler {
  readonly #target: Target;
  readonly #channels = new Map<string, Channel>();
  readonly #before = new Map<string, Sample>();
  readonly #names = new Map<string, string>();
  readonly #asked = new Set<string>();
  readonly #history: number[] = [];
  readonly #monitor: Monitor;
  #lists: Pick<Top, "topics" | "groups"> = {};

  constructor(target: Target) {
    this.#monitor = new Monitor(target);
    this.#target = target;
    for (const address of target.addresses) this.#know(address);
  }

  /** Throws a CommandError if no member answers at the first attempt. */
  async poll(): Promise<Top> {
    // The lists need a leader, and the members must be shown without one, too.
    const listed = Promise.race([this.#list(), sleep(ANSWER_MS, null, { ref: false })]);
    const [answers] = await Promise.all([this.#askAll(), listed]);
    const members = [...answers.values()];
    const refused = members.flatMap((member) => (member instanceof CairnError ? [member] : []));
    const [first] = refused;
    const isFirstPoll = this.#history.length === 0;
    if (first !== undefined && isFirstPoll && refused.length === members.length) {
      throw describeCairnError(first, this.#target);
    }
    const rows = withoutRepeated(
      [...answers].map(([address, member]) => {
        return member instanceof CairnError ? this.#silent(address, member) : member;
      }),
    );
    this.#history.push(Math.max(0, ...rows.map(({ recordsPerSecond }) => recordsPerSecond)));
    if (this.#history.length > HISTORY_MAX) this.#history.shift();
    return { members: rows, history: [...this.#history], at: new Date(), ...this.#lists };
  }

  async #list(): Promise<void> {
    const [topics, groups] = await Promise.all([
      this.#monitor.topics().catch(() => undefined),
      this.#monitor.groups().catch(() => undefined),
    ]);
    this.#lists = {
      topics: topics?.toSorted(
        (a, b) => b.recordsPerSecond - a.recordsPerSecond || b.records - a.records,
      ),
      groups: groups?.toSorted((a, b) => b.lag - a.lag),
    };
  }

  close(): void {
    this.#monitor.close();
    for (const channel of this.#channels.values()) channel.close();
  }

  /** The answers by address. Members that an answer names are asked, too. */
  async #askAll(): Promise<ReadonlyMap<string, TopMember | CairnError>> {
    const answers = new Map<string, TopMember | CairnError>();
    for (let asked = [...this.#channels]; asked.length > 0;) {
      const found = await Promise.all(asked.map(([address, one]) => this.#ask(address, one)));
      for (const [at, [address]] of asked.entries()) {
        answers.set(address, found[at] as TopMember | CairnError);
      }
      asked = [...this.#channels].filter(([address]) => !answers.has(address));
    }
    return answers;
  }

  #know(address: string): void {
    if (address === "" || this.#channels.has(address)) return;
    this.#channels.set(address, new Channel(address, this.#target.credentials ?? null));
  }

  async #ask(address: string, channel: Channel): Promise<TopMember | CairnError> {
    const begunMs = performance.now();
    const timeoutMs = this.#asked.has(address) ? ANSWER_MS : FIRST_ANSWER_MS;
    this.#asked.add(address);
    try {
      const status = await statusCall(undefined).attempt(channel, timeoutMs);
      for (const member of status.members) this.#know(member.address);
      this.#names.set(address, status.name);
      return this.#memberOf(address, status, performance.now() - begunMs);
    } catch (error) {
      if (error instanceof CairnError) return error;
      throw error;
    }
  }

  #memberOf(address: string, status: ServerStatus, ms: number): TopMember {
    const { name, state, role, term, lastIndex, durableIndex } = status;
    const { recordsTrimmed: startOffset, recordsAppended: endOffset } = status;
    const now = { endOffset, atMs: performance.now() };
    const before = this.#before.get(address) ?? now;
    this.#before.set(address, now);
    const seconds = Math.max(0.001, (now.atMs - before.atMs) / 1000);
    return {
      name,
      address,
      state,
      role,
      term,
      startOffset,
      endOffset,
      answers: true,
      unsynced: Math.max(0, lastIndex - durableIndex),
      recordsPerSecond: Math.max(0, Math.round((endOffset - before.endOffset) / seconds)),
      ms: Math.round(ms),
    };
  }

  #silent(address: string, { code }: CairnError): TopMember {
    const none = { role: "", term: 0, startOffset: 0, endOffset: 0, unsynced: 0 };
    const name = this.#names.get(address) ?? address;
    const state = code === "unreachable" ? "does not answer" : code;
    return { ...none, name, address, state, answers: false, recordsPerSecond: 0, ms: 0 };
  }
}

/** A member that answers at two addresses, its own and a forwarded one, is one row. */
function withoutRepeated(rows: readonly TopMember[]): readonly TopMember[] {
  const answering = rows.filter(({ answers }) => answers);
  const isFirst = (row: TopMember) => answering.find(({ name }) => name === row.name) === row;
  return rows.filter((row) => (row.answers ? isFirst(row) : true));
}
