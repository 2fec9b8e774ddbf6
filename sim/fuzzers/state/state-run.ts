// Runs the replicated state alone. Drawn proposals are admitted, appended, committed, truncated and
// released, and the state restarts from checkpoints. Its tables are small, so that they are often
// full. The model predicts each decision, each answer and each checkpoint.

import { EMPTY_BYTES, equalBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { LogIndex, PartitionId, Term, WallMs } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import {
  clockDraft,
  type Draft,
  type EntryHead,
  headOf,
  LOG_START,
  type LogPoint,
  pointAfter,
} from "../../../src/core/entries/entry.ts";
import { ALL_PARTITIONS_MAX, TOPIC_SETTINGS } from "../../../src/core/entries/topics.ts";
import { keptFromIn, startOffsetIn } from "../../../src/core/state/checkpoint.ts";
import { startsIn } from "../../../src/core/state/starts.ts";
import { type Admission, encodeStateAt, State } from "../../../src/core/state/state.ts";
import { difference, partsOf } from "../../checks/state/replayed-state.ts";
import { RECENT_ENTRIES, StateModel } from "../../checks/state/state-model.ts";
import { WALL_AT_START_MS } from "../../world/sim-clock.ts";
import { demand, demandSame } from "../expectations.ts";
import { compareRights, drawAccessChange } from "./state-access.ts";
import { compareAnswers, keptFromOf } from "./state-answers.ts";
import {
  drawProposal,
  HOUR_MS,
  type Proposal,
  recordsDraft,
  type Scene,
  TOPIC_NAMES,
  WEEK_MS,
} from "./state-proposals.ts";
import { partitionCountOf, type RefusalLimits, reasonsAgainst } from "./state-refusals.ts";

/** Times after which something expires, so that sums often hit them exactly. */
const LEAPS_MS = [1, 1, 999, 1000, HOUR_MS - 1, HOUR_MS, HOUR_MS, WEEK_MS - 1, WEEK_MS];
const NO_CONDITIONS = { expectedEndOffset: null };

export class StateRun {
  readonly #prng: Prng;
  readonly #limits: RefusalLimits;
  readonly #log: EntryHead[] = [];
  #state: State;
  /** After the last entry, and after the last committed one. */
  #latest: StateModel;
  #committed: StateModel;
  /** The state was released up to this entry, and has started after that one. */
  #kept = 0;
  #started = 0;
  #term = 2 ** 33;
  #time = WALL_AT_START_MS;

  constructor(prng: Prng) {
    this.#prng = prng;
    const [producersMax, cursorsMax, groupsMax] = [0, 1, 2].map(() => prng.between(2, 4)) as [
      number,
      number,
      number,
    ];
    this.#limits = { producersMax, cursorsMax, groupsMax, offsetsMax: prng.pick([3, 5, 8]) };
    this.#state = State.empty(producersMax, cursorsMax, this.#limits);
    this.#latest = this.#modelAt(0);
    this.#committed = this.#modelAt(0);
    // Only then do checkpoints have a section for users and rules. A higher level would change expiry.
    const level = { kind: "feature-level", level: 1 } as const;
    if (prng.chance(2, 3)) this.#append(controlDraft(level, this.#time as WallMs));
    this.#commit(this.#log.length);
  }

  step(): void {
    const prng = this.#prng;
    const [committed, end] = [this.#committed.tables.index, this.#log.length];
    if (prng.chance(1, 10)) this.#time += prng.pick(LEAPS_MS);
    const scene = { ...this.#sceneOf(this.#latest), time: this.#time as WallMs };
    const proposal = drawProposal(prng, scene);
    if (this.#admit(proposal).kind === "new") this.#append(proposal.draft);
    const what = prng.below(48);
    if (what < 8) this.#commit(prng.between(committed, this.#log.length));
    else if (what < 11 && committed < end) this.#truncate(prng.between(committed + 1, end));
    else if (what === 11) this.#release(prng.pick([end, prng.between(this.#kept, end)]));
    else if (what < 14) this.#checkpoint(prng.between(this.#kept, committed), prng.chance(1, 2));
    else if (what === 14) {
      this.#time -= prng.pick(LEAPS_MS);
      const draft = clockDraft(this.#time as WallMs);
      if (draft.timestamp < this.#state.end.timestamp) this.#append(draft);
    } else if (what === 15) this.#checkStarts(committed);
    else if (what === 16) this.#askForTooMany();
    else if (what === 17) this.#stream(prng.between(6, 12));
    else if (what === 18) this.#append({ ...clockDraft(this.#time as WallMs), kind: "recovered" });
    else if (what < 26 && this.#state.latestFeatureLevel > 0) this.#changeAccess();
    if (what < 16 ? prng.chance(2, 3) : what === 16) this.#look();
  }

  /** In some runs the log gets longer than the batches of producers are remembered. */
  end(): void {
    const prng = this.#prng;
    if (!prng.chance(1, 24)) return;
    const from = this.#log.length;
    this.#time += WEEK_MS + Math.max(0, this.#state.end.timestamp - this.#time);
    const next = [0, 0];
    const batchOf = (nth: number, sequence: number) =>
      recordsDraft(this.#time as WallMs, { producerId: 20 + nth, sequence });
    const drafts = [batchOf(0, 0), batchOf(1, 0)];
    for (let at = 0; at < 2 * RECENT_ENTRIES + 1200; at++) {
      const nth = at % 200 === 0 ? 1 : 0;
      this.#append({ ...(drafts[nth] as Draft), sequence: (next[nth] as number)++ });
      if (at % 300 !== 0) continue;
      this.#commit(Math.max(from, this.#log.length - 40));
      this.#release(Math.max(this.#kept, this.#log.length - 80));
    }
    const { producerId, sequence, index } = this.#log.at(-RECENT_ENTRIES) as EntryHead;
    const admission = this.#state.admit(batchOf(producerId - 20, sequence), NO_CONDITIONS);
    demandSame("a repeated batch", admission, { kind: "duplicate", batch: { index } });
    const old = this.#state.admit(batchOf(0, 0), NO_CONDITIONS);
    demandSame("a very old batch", old, { fault: { code: "duplicate-forgotten" } });
    this.#checkpoint(this.#kept, false);
  }

  #modelAt(index: number): StateModel {
    const model = new StateModel(this.#limits.producersMax, this.#limits.cursorsMax);
    for (const head of this.#log.slice(0, index)) model.apply(head);
    return model;
  }

  #pointAt(index: number): LogPoint {
    const head = this.#log[index - 1];
    return head === undefined ? LOG_START : pointAfter(head);
  }

  #sceneOf({ tables }: StateModel): Scene {
    const { endOffset, timestamp: time } = this.#pointAt(tables.index);
    return { tables, endOffset, time };
  }

  #admit(proposal: Proposal): Admission {
    const committed = this.#sceneOf(this.#committed);
    const reasonsIn = (model: StateModel) =>
      reasonsAgainst(proposal, this.#sceneOf(model), committed, this.#limits);
    const [reason] = reasonsIn(this.#latest);
    const own = this.#state.admit(proposal.draft, proposal.conditions);
    const what = `the answer to a "${proposal.draft.kind}" entry`;
    if (reason === undefined) demandSame(what, own, { kind: "new" });
    else if (reason.code === "duplicate") demandSame(what, own, { batch: reason["batch"] });
    else demandSame(what, own, { fault: reason });
    if (own.kind !== "refused" || reason === undefined) return own;
    // A client repeats the first kind. The second may rest on the removal of an idle producer.
    const isGap = reason.code === "sequence-gap" && reason["expected"] === 0;
    const isFinal = reason.code !== "overloaded" && !isGap;
    this.#checkGrounds(
      own.dependsOn,
      (model) => {
        return !isFinal || reasonsIn(model).some((each) => difference(each, reason, "") === null);
      },
      reason,
    );
    return own;
  }

  /** A refusal is answered when `dependsOn` is committed, so no later entry may be its reason. */
  #checkGrounds(dependsOn: number, isTrue: (model: StateModel) => boolean, reason: unknown): void {
    demand(dependsOn <= this.#log.length, "a refusal waits for an entry of the log", { reason });
    if (dependsOn === this.#log.length || isTrue(this.#committed)) return;
    const isGrounded = dependsOn > this.#committed.tables.index && isTrue(this.#modelAt(dependsOn));
    demand(isGrounded, "a refusal waits for the entry that is its reason", { reason, dependsOn });
  }

  /** A producer has more batches in flight than it remembers itself, and repeats an early one. */
  #stream(batches: number): void {
    const { epoch = 0, nextSequence = 0 } = this.#latest.tables.producers.get(1) ?? {};
    const sequences = Array.from({ length: batches }, (_, nth) => nextSequence + nth);
    for (const sequence of [...sequences, nextSequence + 1]) {
      const draft = recordsDraft(this.#time as WallMs, { producerId: 1, epoch, sequence });
      if (this.#admit({ draft, conditions: NO_CONDITIONS }).kind === "new") this.#append(draft);
    }
  }

  #changeAccess(): void {
    const change = drawAccessChange(this.#prng, this.#latest.tables.access);
    const draft = controlDraft({ kind: "access", change }, this.#time as WallMs);
    if (this.#admit({ draft, conditions: NO_CONDITIONS }).kind === "new") this.#append(draft);
  }

  /** Only the check is made, because so many partitions would take long. */
  #askForTooMany(): void {
    const { tables } = this.#latest;
    const name = this.#prng.pick(TOPIC_NAMES);
    const own = tables.topics.get(name)?.partitions.length ?? 0;
    const partitions = ALL_PARTITIONS_MAX - partitionCountOf(tables) + own + this.#prng.below(2);
    const kind = own === 0 ? "create" : "configure";
    const change = { kind, name, partitions, settings: TOPIC_SETTINGS } as const;
    const draft = controlDraft({ kind: "topic", change }, this.#time as WallMs);
    this.#admit({ draft, conditions: NO_CONDITIONS });
  }

  #append(draft: Draft): void {
    const end = this.#pointAt(this.#log.length);
    const head = headOf(draft, (end.index + 1) as LogIndex, this.#term as Term, end);
    this.#log.push(head);
    this.#latest.apply(head);
    this.#state.append(head);
  }

  #commit(index: number): void {
    const { topics } = this.#state;
    this.#state.commit(index as LogIndex, (head, before) => {
      const { tables } = this.#committed;
      const isNext = head === this.#log[tables.index] && before.index === tables.index;
      demand(isNext, "entries are committed in their order", { index: head.index });
      const { control } = head;
      const sizeBefore = tables.partitions.size;
      this.#committed.apply(head);
      const isTrim =
        control?.kind === "trim" &&
        (!control.partition || tables.partitions.has(control.partition.id));
      const isLess = isTrim || tables.partitions.size < sizeBefore;
      demandSame("a new trim", topics.lastTrimIndex === head.index, isLess);
      if (control?.kind === "topic")
        demandSame("changedIndex", topics.topicsChangedIndex, head.index);
    });
  }

  #truncate(from: number): void {
    this.#state.truncate(from as LogIndex);
    this.#log.length = from - 1;
    this.#latest = this.#modelAt(from - 1);
    this.#term++;
    demandSame("the latest state", partsOf(this.#state.encodeLatest()), this.#latest.parts());
  }

  #release(index: number): void {
    this.#state.release(index as LogIndex);
    this.#kept = Math.min(index, this.#committed.tables.index);
  }

  #checkpoint(index: number, restarts: boolean): void {
    const model = this.#modelAt(index);
    const then = this.#state.stateAt(index as LogIndex);
    const machine = this.#prng.chance(1, 2) ? EMPTY_BYTES : freeze(this.#prng.bytes(5));
    const bytes = encodeStateAt(then, machine);
    demandSame("the point of a checkpoint", then.at, this.#pointAt(index));
    demandSame("a checkpoint", partsOf(bytes), model.parts());
    const { tables } = model;
    const keptFrom = keptFromOf(tables) ?? (tables.groups.size > 0 ? index + 1 : null);
    demandSame(
      "its head",
      [startOffsetIn(bytes), keptFromIn(bytes)],
      [tables.startOffset, keptFrom],
    );
    if (!restarts) return;
    const { producersMax, cursorsMax } = this.#limits;
    const state = State.restore(producersMax, then.at, bytes, cursorsMax, this.#limits);
    demand(state !== null, "a checkpoint can be restored");
    demand(equalBytes(state.takeMachine(), machine), "a checkpoint has the state of the machine");
    for (const head of this.#log.slice(index)) state.append(head);
    this.#state = state;
    this.#committed = model;
    this.#kept = this.#started = index;
  }

  /** The archive may remove what was trimmed up to a checkpoint, and nothing later. */
  #checkStarts(index: number): void {
    const startOf = startsIn(this.#state.encodeCommitted());
    this.#commit(this.#log.length);
    for (const [id, { startOffset }] of this.#modelAt(index).tables.partitions)
      demandSame("an earlier start", startOf(id as PartitionId), startOffset);
  }

  #look(): void {
    const state = this.#state;
    const [committed, latest] = [this.#committed.tables, this.#latest.tables];
    const changed = this.#log.findLast(({ kind }) => kind === "membership")?.index ?? 0;
    demandSame("state", state, {
      end: this.#pointAt(latest.index),
      committed: this.#pointAt(committed.index),
      membershipIndex: Math.max(changed, this.#started),
    });
    compareAnswers(this.#prng, state, committed, latest);
    compareRights(this.#prng, state.access, committed.access, latest.access);
    for (const head of this.#log.slice(Math.max(0, committed.index - 12), committed.index)) {
      const { offset, count } = head.partition ?? head;
      const own = head.partition ? committed.partitions.get(head.partition.id) : committed;
      const isTrimmed = count > 0 && offset + count <= (own?.startOffset ?? offset + count);
      demandSame("isTrimmed", state.isTrimmed(head), isTrimmed);
    }
  }
}
