// Runs the retention of topics alone. Limits change, segments are sealed and the leadership comes
// and goes, also while the log searches or trims wait for their commit. A leader must search in
// time and with the committed limits, and may trim only by limits that are still in force.

import type { LogIndex, Offset } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import type {
  PartitionExcess,
  PartitionLimits,
} from "../../../src/core/log/retention/retention.ts";
import type { Then } from "../../../src/core/node/replica/pending.ts";
import {
  type RetainedLog,
  TopicRetention,
} from "../../../src/core/node/retention/topic-retention.ts";
import { demand, demandAll, demandSame } from "../expectations.ts";
import { SoloLog } from "../solo-log.ts";
import { HOUR_MS, recordsDraft, WEEK_MS } from "../state/state-proposals.ts";

const NAMES = ["x", "y", "z"];
/** So many trims are proposed at once. */
const TRIMS_MAX = 1000;

interface Search {
  readonly partitions: readonly PartitionLimits[];
  readonly term: number;
  readonly committed: number;
  readonly answer: Then<readonly PartitionExcess[]>;
}

export class RetentionRun {
  readonly #prng: Prng;
  readonly #order: Prng;
  readonly #log = new SoloLog();
  readonly #retention: TopicRetention;
  #search: Search | null = null;
  /** The leader must look at the limits by then, unless it is busy. */
  #dueAt = Number.POSITIVE_INFINITY;
  #wasLeading = false;
  #changedIndex = 0;
  #sealedIndex = 0;
  /** Shorter age limits are not used, because the clocks are in doubt. */
  #trustedMs = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#order = prng.fork("order");
    const findExcess: RetainedLog["findExcess"] = (_, ...search) => this.#searches(...search);
    this.#retention = new TopicRetention(Object.assign(this.#log, { findExcess }), this.#log.gate);
  }

  step(): void {
    const [prng, log] = [this.#prng, this.#log];
    const what = prng.below(40);
    if (what < 7)
      log.appendTo(prng.pick(NAMES), prng.below(2), recordsDraft(log.time, { count: 2 }));
    else if (what < 11) {
      log.changeTopic(
        prng.pick(NAMES),
        2,
        prng.chance(1, 8)
          ? null
          : {
              retentionMs: prng.pick([null, 800, 24_000, 80_000, WEEK_MS]),
              retentionBytes: prng.pick([null, 500]),
              cleanup: prng.pick(["delete", "delete", "compact,delete", "compact"] as const),
            },
      );
    } else if (what < 18) log.commit(prng.between(log.state.committed.index, log.entries.length));
    else if (what < 20) log.commit();
    else if (what < 27) this.#found();
    else if (what < 29) this.#rolled();
    else if (what === 29) this.#trustedMs = prng.pick([0, 0, 30_000]);
    else if (what < (log.raft.role === "leader" ? 32 : 38)) this.#changeRole();
    else log.now += prng.pick([100, 1000, 3000, HOUR_MS]);
    this.#advance();
  }

  /** In some runs more partitions exceed their limits than are trimmed at once. */
  end(): void {
    const log = this.#log;
    if (log.raft.role !== "leader" || !this.#prng.chance(1, 8)) return;
    for (const name of ["wide", "wider"]) {
      log.changeTopic(name, 510, { retentionBytes: 1 });
      for (let nth = 0; nth < 510; nth++) log.appendTo(name, nth, recordsDraft(log.time, {}));
    }
    for (let round = 0; round < 4; round++) {
      log.commit();
      log.now++;
      this.#retention.advance(log.instant, true, log.time, (ms) => ms);
      demand((this.#search?.partitions.length ?? 0) <= TRIMS_MAX, "a search is bounded");
      this.#found(true);
    }
    const left = log.state.topics.infos(["wide", "wider"]).flatMap(({ partitions }) => partitions);
    demand(
      left.every(({ startOffset }) => startOffset === 1),
      "all partitions are trimmed in the end",
    );
  }

  get #isLeading(): boolean {
    const { raft, state } = this.#log;
    return raft.role === "leader" && state.committed.term === raft.term;
  }

  /** A node may look at its new role before it takes the verdicts of Raft, or after that. */
  #changeRole(): void {
    this.#log.changeRole(this.#prng, () => {
      if (this.#order.chance(1, 2)) this.#advance();
    });
  }

  #rolled(): void {
    this.#retention.rolled(this.#log.instant);
    if (!this.#isLeading) return;
    this.#dueAt = this.#log.now;
    this.#sealedIndex = this.#log.entries.length;
  }

  /** What a node does in each turn. */
  #advance(): void {
    const { now, instant, time, raft, state } = this.#log;
    const hasProposals = this.#log.hasProposals && raft.role === "leader";
    const { topicsChangedIndex } = state.topics;
    const isLeading = this.#isLeading;
    if (!this.#wasLeading || topicsChangedIndex !== this.#changedIndex) this.#dueAt = now;
    if (!isLeading) [this.#dueAt, this.#sealedIndex] = [Number.POSITIVE_INFINITY, 0];
    [this.#wasLeading, this.#changedIndex] = [isLeading, topicsChangedIndex];
    const isDue = now >= this.#dueAt && this.#search === null && !hasProposals;
    const isElected = raft.role === "leader";
    const hasPolled = this.#retention.advance(instant, isElected, time, (ms) =>
      ms >= this.#trustedMs ? ms : null,
    );
    demandSame("whether the leader looks at the limits", hasPolled, isDue);
    demandSame("awaitsEntries", this.#retention.awaitsEntries, isElected && !isLeading);
    if (hasPolled) {
      demandSame("the limits of a search", this.#search?.partitions ?? [], this.#limits());
      this.#dueAt = now + this.#pauseMs();
    }
    const { deadline } = this.#retention;
    const isBusy = this.#search !== null || hasProposals;
    demand(deadline > instant, "an alarm does not ring for ever");
    const isSet =
      isBusy || deadline <= this.#dueAt * 1000 || this.#dueAt === Number.POSITIVE_INFINITY;
    demand(isSet, "an alarm is set for the next look", { dueIn: this.#dueAt - now });
  }

  /** Ages are checked eight times within the shortest limit. Only committed records are trimmed. */
  #pauseMs(): number {
    const { topics, committed } = this.#log.state;
    if (topics.limited.length > 0 && committed.index < this.#sealedIndex) return 1000;
    const ages = topics.limited.flatMap(({ settings }) => settings.retentionMs ?? []);
    return Math.min(...ages.map((ms) => Math.min(HOUR_MS, Math.max(1000, ms / 8))));
  }

  #limits(): object[] {
    const { topics } = this.#log.state;
    const all = topics.limited.flatMap(({ partitions, settings }) => {
      const { retentionMs, retentionBytes: bytesMax } = settings;
      const ageMsMax = (retentionMs ?? 0) >= this.#trustedMs ? retentionMs : null;
      return partitions.map((partition) => {
        const { startOffset, endOffset, keptFrom: since } = topics.committedRecords(partition);
        const isSearched = startOffset < endOffset && (ageMsMax ?? bytesMax) !== null;
        return isSearched ? [{ partition, ageMsMax, bytesMax, startOffset, since }] : [];
      });
    });
    return all.flat();
  }

  #searches(partitions: Search["partitions"], now: number, answer: Search["answer"]): void {
    const { raft, state, time, hasProposals } = this.#log;
    demand(now === time, "a search has the present time");
    demandAll(
      {
        isLeading: this.#isLeading,
        hasNoSearch: this.#search === null,
        hasNoProposal: !hasProposals,
      },
      "only an idle leader searches",
    );
    this.#search = { partitions, answer, term: raft.term, committed: state.committed.index };
  }

  /** The log ends its search. It counts entries that are not committed, too. */
  #found(isAll = false): void {
    const [prng, log, search] = [this.#prng, this.#log, this.#search];
    if (search === null) return;
    this.#search = null;
    const { topics, committed } = log.state;
    const excess = search.partitions.flatMap(
      ({ partition, startOffset: start }): PartitionExcess[] => {
        const startOffset = (start + (isAll ? 1 : prng.pick([0, 1, 2, 4]))) as Offset;
        const keptFrom = prng.between(1, committed.index) as LogIndex;
        return isAll || prng.chance(2, 3) ? [{ partition, startOffset, keptFrom }] : [];
      },
    );
    const changed = log.entries.slice(search.committed).flatMap(({ control }) => {
      return control?.kind === "topic" ? [control.change.name] : [];
    });
    const isSameTerm = log.raft.term === search.term;
    const trims = excess.slice(0, isSameTerm ? TRIMS_MAX : 0).flatMap((each) => {
      const { topic = null } = topics.placeOf(each.partition) ?? {};
      const { startOffset: start, endOffset: end } = topics.committedRecords(each.partition);
      const startOffset = Math.min(each.startOffset, end);
      if (topic === null || changed.includes(topic) || startOffset <= start) return [];
      const keptFrom = each.startOffset > end ? committed.index + 1 : each.keptFrom;
      return [{ kind: "trim", startOffset, partition: { id: each.partition, keptFrom } }];
    });
    search.answer(excess, log.instant);
    demandSame("the trims after a search", log.proposed.splice(0), trims);
    if (!isSameTerm) this.#dueAt = log.now;
  }
}
