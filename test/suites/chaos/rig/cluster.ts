// The cluster as its operator sees it: through metrics and the command `cairn`.

import { type Findings, Stuck } from "../findings.ts";
import type { Setup } from "../options.ts";
import { SECOND, within } from "../time.ts";
import { addressOf, type NodeName } from "./addresses.ts";
import type { Agents } from "./agents.ts";
import { attempt, type Result } from "./programs.ts";

interface Status {
  readonly node: NodeName;
  readonly isLeader: boolean;
  readonly term: number;
  readonly commitIndex: number;
  readonly openTransactions: number;
}

export class Cluster {
  readonly members: readonly NodeName[];
  readonly #setup: Setup;
  readonly #agents: Agents;
  readonly #findings: Findings;

  constructor(setup: Setup, agents: Agents, findings: Findings) {
    this.members = agents.members;
    this.#setup = setup;
    this.#agents = agents;
    this.#findings = findings;
  }

  others(node: NodeName): NodeName[] {
    return this.members.filter((member) => member !== node);
  }

  /** Runs a command that needs no server. */
  offline(...words: string[]): Promise<Result> {
    return attempt([process.execPath, this.#setup.current.main, ...words]);
  }

  /** Sends a command to this node, or to the leader. */
  async command(words: readonly string[], node?: NodeName): Promise<Result> {
    const address = addressOf(node ?? (await this.leader()), "grpc");
    return this.offline(...words, "--addr", address, "--certs-dir", this.#agents.certificates);
  }

  /** Repeats a command until it succeeds, and returns its output. */
  async insist(words: readonly string[]): Promise<string> {
    let result: Result = { isOk: false, output: "" };
    await within(120 * SECOND, async () => {
      result = await this.command(words);
      return result.isOk;
    });
    if (!result.isOk) throw new Stuck(`cairn ${words.join(" ")}: ${result.output}`);
    return result.output;
  }

  async isReady(node: NodeName): Promise<boolean> {
    return (await this.#get(node, "readyz")) !== null;
  }

  async isAlive(node: NodeName): Promise<boolean> {
    return (await this.#get(node, "livez")) !== null;
  }

  async leader(): Promise<NodeName> {
    return (await this.#leaderStatus()).node;
  }

  /** Waits until each member is ready, and has what is committed now. */
  async catchUp(after: string): Promise<void> {
    const goal = (await this.#leaderStatus()).commitIndex;
    for (const node of this.members) {
      const hasCaughtUp = async () =>
        (await this.isReady(node)) && ((await this.#statusOf(node))?.commitIndex ?? -1) >= goal;
      await this.#await(`${node} to catch up after ${after}`, 180 * SECOND, hasCaughtUp);
    }
  }

  async makeLeader(node: NodeName): Promise<void> {
    await this.#await(`${node} to lead`, 150 * SECOND, async () => {
      if ((await this.leader()) === node) return true;
      await this.command(["admin", "transfer", node]);
      return false;
    });
  }

  /** Call it when nothing is written. The timeout must then end the abandoned transactions. */
  async awaitTransactions(): Promise<void> {
    const noneIsOpen = async () => (await this.#leaderStatus()).openTransactions === 0;
    if (await within(90 * SECOND, noneIsOpen)) return;
    this.#findings.wrong("hung-transaction", (await this.command(["transactions", "list"])).output);
  }

  #leaderStatus(): Promise<Status> {
    return this.#await("a leader", 90 * SECOND, async () => {
      const statuses = await Promise.all(this.members.map((node) => this.#statusOf(node)));
      const leaders = statuses.filter((status): status is Status => status?.isLeader === true);
      return leaders.sort((a, b) => b.term - a.term)[0] ?? null;
    });
  }

  async #await<Value>(
    what: string,
    ms: number,
    poll: () => Promise<Value | false | null>,
  ): Promise<Value> {
    const value = await within(ms, poll);
    if (value === null) throw new Stuck(`waited ${ms / SECOND} s for ${what}`);
    return value;
  }

  async #statusOf(node: NodeName): Promise<Status | null> {
    const text = await this.#get(node, "metrics");
    if (text === null) return null;
    const lines = [...text.matchAll(/^cairn_((?:raft|transactions)_\S+) (\S+)$/gm)];
    const metrics = new Map(lines.map(([, name, value]) => [name, Number(value)]));
    return {
      node,
      isLeader: metrics.get('raft_role{role="leader"}') === 1,
      term: metrics.get("raft_term") ?? 0,
      commitIndex: metrics.get("raft_commit_index") ?? 0,
      openTransactions: metrics.get("transactions_open") ?? Number.NaN,
    };
  }

  async #get(node: NodeName, page: string): Promise<string | null> {
    try {
      const url = `http://${addressOf(node, "metrics")}/${page}`;
      const response = await fetch(url, { signal: AbortSignal.timeout(4 * SECOND) });
      const text = await response.text();
      return response.ok ? text : null;
    } catch {
      return null;
    }
  }
}
