// A leader's state with its duty of expiry, in virtual time. Every entry is committed at once.

import { soloGate } from "../../sim/fuzzers/solo-log.ts";
import { AGEING_LEVEL } from "../../src/core/base/features.ts";
import type {
  Instant,
  LogIndex,
  Offset,
  PartitionId,
  Term,
  WallMs,
} from "../../src/core/base/ids.ts";
import type { SettingChanges } from "../../src/core/entries/cluster-settings.ts";
import { controlDraft, draftIn } from "../../src/core/entries/control.ts";
import { type Control, type Draft, headOf } from "../../src/core/entries/entry.ts";
import { draftOf } from "../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../src/core/entries/topics.ts";
import { markerDraft } from "../../src/core/entries/transaction-marker.ts";
import { ExpiryDuty, type ExpiryParts } from "../../src/core/node/tables/expiry.ts";
import { type Conditions, State } from "../../src/core/state/state.ts";

export const KAFKA_IDS: number = 2 ** 52;
const START_MS = 1_800_000_000_000;
const RECORD = draftOf([{ value: Uint8Array.of(1) }], 0 as WallMs);
const ANYWHERE: Conditions = { expectedEndOffset: null };

export class Leader {
  readonly state: State = State.empty(1);
  readonly raft = { role: "leader" } as const;
  logTimeSince = 0 as Instant;
  refusals = 0;
  #now = 0 as Instant;
  readonly #expiry: ExpiryDuty;

  /** The cluster has one topic. */
  constructor(partitions: number, changes: SettingChanges = {}) {
    this.#expiry = new ExpiryDuty({
      options: {},
      replica: this as unknown as ExpiryParts["replica"],
      clocks: { stamp: () => this.time, leadershipChangedAt: 0 as Instant },
      tableBytesMax: () => Infinity,
      gate: soloGate(this),
      retention: { needsTime: () => false },
      notice: () => undefined,
      crowded: () => undefined,
    });
    this.change({ kind: "feature-level", level: AGEING_LEVEL });
    this.change({ kind: "settings", changes });
    const change = { kind: "create", name: "t", partitions, settings: TOPIC_SETTINGS } as const;
    this.change({ kind: "topic", change });
    this.#expiry.advance(this.#now);
  }

  get time(): WallMs {
    return (START_MS + Math.floor(this.#now / 1000)) as WallMs;
  }

  propose(now: Instant, draft: Draft): boolean {
    const { state } = this;
    const index = (state.end.index + 1) as LogIndex;
    state.append(headOf(draft, index, 1 as Term, state.end));
    state.commit(index, () => undefined);
    state.release(index);
    this.logTimeSince = now;
    return true;
  }

  /** `stepped` is called after each turn of the duty. */
  wait(ms: number, stepped = (): unknown => undefined): void {
    const end = (this.#now + 1000 * ms) as Instant;
    while (this.#expiry.deadline <= end) {
      this.#now = this.#expiry.deadline;
      this.#expiry.advance(this.#now);
      stepped();
    }
    this.#now = end;
  }

  change(control: Control): void {
    this.#request(controlDraft(control, this.time), ANYWHERE);
  }

  /** One record. Partitions count from 1. */
  produce(partition: number, stamp: Partial<Draft>, transactionalId: string | null = null): void {
    const id = partition as PartitionId;
    const { endOffset, keptFrom } = this.state.topics.recordsAt(id);
    const draft = draftIn({ ...RECORD, timestamp: this.time, ...stamp }, id, endOffset, keptFrom);
    if (transactionalId === null) this.#request(draft, ANYWHERE);
    else {
      const transaction = { id: transactionalId, isImplicit: true };
      this.#request({ ...draft, transaction: "records" }, { ...ANYWHERE, transaction });
    }
  }

  /** A new transactional id commits one record in each of the first partitions. */
  transact(id: string, producerId: number, partitions: number): void {
    const init = { id, by: null, timeoutMs: 60_000, newProducerId: producerId };
    this.change({ kind: "transaction", change: { kind: "init", ...init } });
    for (let nth = 1; nth <= partitions; nth++) this.produce(nth, { producerId }, id);
    if (partitions === 0) return;
    const end = { id, by: { producerId, epoch: 0 }, raisesEpoch: false, commits: [] };
    this.change({ kind: "transaction", change: { kind: "end", outcome: "commit", ...end } });
    for (const marker of this.state.transactions.owedMarkers()) {
      const { endOffset } = this.state.topics.recordsAt(marker.partition);
      this.propose(this.#now, markerDraft(marker, endOffset, this.time));
    }
  }

  /** A group without members commits in the first partitions. */
  commit(group: string, partitions: number): void {
    const offsets = Array.from({ length: partitions }, (_, nth) => {
      return { partition: (nth + 1) as PartitionId, offset: 0 as Offset, metadata: "" };
    });
    this.change({ kind: "group", change: { kind: "commit", group, by: null, offsets } });
  }

  #request(draft: Draft, conditions: Conditions): void {
    let admission = this.state.admit(draft, conditions);
    if (admission.kind === "refused" && this.#expiry.makeRoom(this.#now, admission.fault))
      admission = this.state.admit(draft, conditions);
    if (admission.kind === "new") this.propose(this.#now, draft);
    else this.refusals++;
  }
}
