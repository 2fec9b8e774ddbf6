// Checks a retried append that waits at a leader whose log has the first attempt. The leader may
// answer that the outcome is unknown. It must not refuse it, because the entry may yet be
// committed.

import { NO_TERM, type RequestId } from "../../../src/core/base/ids.ts";
import type { Draft, EntryHead } from "../../../src/core/entries/entry.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import { describeInstant } from "../../observe/format.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";

export class RetriedAppends extends Checker {
  readonly #truth: GroundTruth;
  /** By place: the appends of producers that may still be in the mailbox. */
  readonly #untaken: Map<RequestId, Draft>[] = [];
  readonly #waitsFor = new Map<RequestId, EntryHead>();
  readonly #refused = new Map<EntryHead, { node: Computer; how: string }>();

  constructor(truth: GroundTruth) {
    super();
    this.#truth = truth;
  }

  nodeStarted({ place }: Computer): void {
    this.#untaken[place] = new Map();
  }

  offered({ place }: Computer, request: ShortRequest): void {
    if (request.kind === "append" && request.draft.producerId !== 0 && request.topic === undefined)
      this.#untaken[place]?.set(request.requestId, request.draft);
  }

  afterTurn({ place, host, raft }: Computer): void {
    const untaken = this.#untaken[place];
    if (!untaken?.size || raft === null || host?.mail()["client-write"] !== 0) return;
    const { lineage } = this.#truth.safety;
    for (let index = raft.lastIndex; index > raft.commitIndex; index--) {
      const head = lineage.find(index, lineage.termAt(index, raft.lastTerm) ?? NO_TERM);
      for (const [id, { producerId, epoch, sequence }] of untaken)
        if (
          head?.producerId === producerId &&
          head.epoch === epoch &&
          head.sequence === sequence &&
          head.count > 0
        )
          this.#waitsFor.set(id, head);
    }
    untaken.clear();
  }

  answered(node: Computer, answer: ShortAnswer): void {
    this.#untaken[node.place]?.delete(answer.requestId);
    // A client that cancels has stopped to listen.
    if (answer.kind !== "fault" || ["outcome-unknown", "cancelled"].includes(answer.fault.code))
      return;
    const head = this.#waitsFor.get(answer.requestId);
    if (head === undefined) return;
    const how = `with ${answer.fault.code}, at ${describeInstant(this.stage.now)}`;
    this.#refused.set(head, { node, how });
  }

  atEnd(): void {
    const { committed } = this.#truth;
    for (const [{ index, term }, { node, how }] of this.#refused) {
      const first = `${node.name} refused an append that was entry ${index}@${term} of its log, ${how}`;
      if (committed.at(index)?.term === term)
        this.fail("refusal-final", node, first, committed.describe(index));
    }
  }
}
