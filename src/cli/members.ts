// `cairn members`: asks each member and lists roles, votes, replication lag, gossip status and
// response times. members-table.ts formats the table.

import { setTimeout as sleep } from "node:timers/promises";
import { stopperOf } from "../client/abort-signals.ts";
import { CairnError, type ServerInfo, type ServerStatus } from "../client/client.ts";
import { Output, printResult, renderLine } from "../terminal/terminal.ts";
import { connectTo, describeCairnError, findTarget, type Target } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";
import { drawMembers, type MembersTableRow } from "./members-table.ts";

export interface MembersFlags extends OutputFlags {
  readonly watch?: boolean;
}

const ANSWER_MS = 2_000;
const WATCH_EVERY_MS = 1_000;

interface Answer {
  readonly address: string;
  readonly servers: readonly ServerInfo[] | CairnError;
  /** The member's status, or null if it did not answer. */
  readonly status: ServerStatus | null;
  readonly ms: number;
}

export async function runMembers(flags: MembersFlags): Promise<void> {
  const target = findTarget(flags);
  if (flags.watch === true) {
    await watch(target, flags);
    return;
  }
  const rows = await poll(target);
  await printResult(flags, rows, drawMembers(rows, process.stdout));
}

/** Throws if no member answers. */
async function poll(target: Target): Promise<readonly MembersTableRow[]> {
  const seen = await Promise.all(target.addresses.map((address) => ask(target, address)));
  const known = new Set(target.addresses);
  const further = [...new Set(seen.flatMap(addressesIn))].filter((address) => !known.has(address));
  seen.push(...(await Promise.all(further.map((address) => ask(target, address)))));
  const refusals = seen.flatMap(({ servers }) => (servers instanceof CairnError ? [servers] : []));
  const [refusal] = refusals;
  if (refusal !== undefined && refusals.length === seen.length) {
    throw describeCairnError(refusal, target);
  }
  return rowsOf(seen);
}

async function ask(target: Target, address: string): Promise<Answer> {
  const options = { timeoutMs: ANSWER_MS, attemptTimeoutMs: ANSWER_MS };
  const client = connectTo({ ...target, addresses: [address] }, options);
  const begun = performance.now();
  const ms = () => Math.round(performance.now() - begun);
  try {
    // Asks for the status first: once the client knows the servers, it may ask any of them.
    const status = await client.status();
    const answeredMs = ms();
    return { address, servers: await client.servers(), status, ms: answeredMs };
  } catch (error) {
    if (error instanceof CairnError) return { address, servers: error, status: null, ms: ms() };
    throw error;
  } finally {
    client.destroy();
  }
}

function addressesIn({ servers }: Answer): string[] {
  return servers instanceof CairnError ? [] : servers.map(({ address }) => address);
}

const NOT_A_MEMBER = { role: "", standing: "", lag: null, replication: "" } as const;

/**
 * The leader is the one that most answers name: a node that was just cut off may still believe that
 * it leads.
 */
export function rowsOf(seen: readonly Answer[]): readonly MembersTableRow[] {
  const lists = seen.flatMap(({ servers }) => (servers instanceof CairnError ? [] : [servers]));
  const best = bestInformed(seen);
  const rows = new Map<string, MembersTableRow>();
  for (const { id, address } of lists.flat()) {
    const own = seen.find((one) => one.address === address);
    const answers = own !== undefined && !(own.servers instanceof CairnError);
    const votes = lists.filter((list) => list.some((one) => one.id === id && one.isLeader)).length;
    const role = votes * 2 > lists.length ? "leader" : "follower";
    const member = best?.members.find(({ name }) => name === id);
    const known = {
      standing: member?.standing ?? "",
      lag: member?.lag ?? null,
      replication: member?.replication ?? "",
    };
    const ms = answers ? own.ms : null;
    rows.set(id, { id, address, role, ...known, ...gossipOf(id, best), answers, ms });
  }
  for (const { name: id, address } of best?.gossip ?? []) {
    if (rows.has(id)) continue;
    const none = { ...NOT_A_MEMBER, answers: false, ms: null };
    rows.set(id, { id, address, ...none, ...gossipOf(id, best) });
  }
  return [...rows.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
}

/**
 * Prefers the leader, because only it knows the lag of others. If two say they lead, the one with
 * the later term.
 */
function bestInformed(seen: readonly Answer[]): ServerStatus | undefined {
  const statuses = seen.flatMap(({ status }) => (status === null ? [] : [status]));
  const rank = ({ role, term }: ServerStatus) => (role === "leader" ? term + 1 : 0);
  return statuses.toSorted((one, other) => rank(other) - rank(one))[0];
}

function gossipOf(
  id: string,
  best: ServerStatus | undefined,
): Pick<MembersTableRow, "gossip" | "tags"> {
  const member = best?.gossip.find(({ name }) => name === id);
  return { gossip: member?.status ?? "", tags: member?.tags ?? {} };
}

/** Runs until Ctrl-C. On a terminal the table is redrawn, otherwise each changed row is printed. */
async function watch(target: Target, flags: MembersFlags): Promise<void> {
  const interrupted = stopperOf(undefined, ["SIGINT", "SIGTERM"]);
  const output = new Output();
  const signal = AbortSignal.any([interrupted.signal, output.closed]);
  const isDrawn = process.stdout.isTTY === true && flags.json !== true;
  const screen = isDrawn ? new Screen(output) : new ChangedRows(output);
  try {
    while (!signal.aborted) {
      await screen.show(await poll(target));
      await sleep(WATCH_EVERY_MS, undefined, { signal }).catch(() => undefined);
    }
  } catch (error) {
    if (!interrupted.signal.aborted) throw error;
  }
  output.closed.throwIfAborted();
}

/** Redraws the table in place. */
class Screen {
  readonly #output: Output;
  #height = 0;

  constructor(output: Output) {
    this.#output = output;
  }

  async show(rows: readonly MembersTableRow[]): Promise<void> {
    const lines = drawMembers(rows, process.stdout);
    // Moves the cursor to the start of the last table and clears everything below.
    const back = this.#height === 0 ? "" : `\u001b[${this.#height}A\u001b[J`;
    this.#height = lines.length;
    await this.#output.write(`${back}${lines.map(renderLine).join("\n")}\n`);
  }
}

/** Prints one JSON object for each row that has changed. Response times do not count as changes. */
export class ChangedRows {
  readonly #output: Pick<Output, "line">;
  readonly #shown = new Map<string, string>();

  constructor(output: Pick<Output, "line">) {
    this.#output = output;
  }

  async show(rows: readonly MembersTableRow[]): Promise<void> {
    const at = new Date().toISOString();
    const gone = [...this.#shown.keys()].filter((id) => !rows.some((row) => row.id === id));
    for (const id of gone) {
      this.#shown.delete(id);
      await this.#output.line(JSON.stringify({ at, id, gone: true }));
    }
    for (const { ms, ...row } of rows) {
      const line = JSON.stringify(row);
      if (this.#shown.get(row.id) === line) continue;
      this.#shown.set(row.id, line);
      await this.#output.line(JSON.stringify({ at, ...row, ms }));
    }
  }
}
