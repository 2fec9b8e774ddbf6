// Checks that nothing stays unfinished in the members of a recovered cluster: no request between
// the parts of a node, no checkpoint, and no entry that the user's state machine has not applied.
// A member with an intact disk also reports no trouble any more.

import type { Instant } from "../../src/base/ids.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";

/** Retention may still append, so work counts only if it is seen in this many turns in a row. */
const TURNS_MIN = 12;

/** Work of a node that was seen in each turn with an idle disk. */
interface Lasting {
  readonly since: Instant;
  turns: number;
}

export class LeftoverWork implements Observer {
  #stage: Stage | null = null;
  /** Only the nodes that have had something unfinished ever since the recovery. */
  readonly #suspects = new Map<Computer, Map<string, Lasting>>();

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  recovered(): void {
    const { nodes = [], now: since = 0 as Instant } = this.#stage ?? {};
    for (const node of nodes) {
      const work = unfinishedOn(node).map((what) => [what, { since, turns: 0 }] as const);
      if (work.length > 0) this.#suspects.set(node, new Map(work));
    }
  }

  afterTurn(node: Computer): void {
    const suspected = this.#suspects.size === 0 ? undefined : this.#suspects.get(node);
    if (suspected === undefined || node.disk.isBusy) return;
    const work = unfinishedOn(node);
    for (const [what, lasting] of suspected) {
      if (work.includes(what)) lasting.turns++;
      else suspected.delete(what);
    }
    if (suspected.size === 0) this.#suspects.delete(node);
  }

  atEnd(): void {
    const stage = this.#stage;
    const members = (stage?.nodes ?? []).flatMap(({ raft, isOutside }) =>
      raft?.role === "leader" && !isOutside ? raft.membership.members : [],
    );
    for (const [node, suspected] of this.#suspects) {
      const { name, raft, isOutside, disk } = node;
      if (isOutside || disk.isBusy || !members.some(({ id }) => id === raft?.self)) continue;
      for (const [what, { since, turns }] of suspected) {
        if (stage === null || turns < TURNS_MIN) continue;
        const first = `the cluster has been idle for ${Math.round((stage.now - since) / 1000)} ms`;
        const facts = [first, `all that time ${name} ${what}`];
        stage.report({ property: "work-ends", facts, at: stage.now, node: name });
      }
    }
  }
}

function unfinishedOn({ host, disk }: Computer): string[] {
  const memory = host?.memory() ?? null;
  if (host === null || memory === null) return [];
  const { pendingCount, checkpointAwaits, appliedIndex, committed } = memory;
  const trouble = disk.isDamaged ? null : host.status().disk.damage;
  const isBehind = appliedIndex !== null && appliedIndex < committed.index;
  return [
    ...(pendingCount > 0 ? [`has ${pendingCount} requests to its log or Raft open`] : []),
    ...(checkpointAwaits === null ? [] : [`has a checkpoint waiting at ${checkpointAwaits}`]),
    ...(isBehind ? [`has a state machine that stays at entry ${appliedIndex}`] : []),
    ...(trouble === null ? [] : [`reports: ${trouble}`]),
  ];
}
