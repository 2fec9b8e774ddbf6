// The duty that moves old records to the object store (src/offload/README.md). The leader has four
// jobs, which run side by side: uploads, expiry, the sweep and adoption. Every voter compares objects
// for the leader, and every member reads them through `objects`.

import type { Fault } from "../../base/faults.ts";
import { AGEING_LEVEL } from "../../base/features.ts";
import {
  after,
  earlier,
  type Instant,
  type MemberId,
  millis,
  type PartitionId,
  type WallMs,
} from "../../base/ids.ts";
import { controlDraft } from "../../entries/control.ts";
import type { EntryHead } from "../../entries/entry.ts";
import { NO_STORE } from "../../entries/offload-settings.ts";
import type { OffloadSizes } from "../../entries/topics.ts";
import type { LogOutput } from "../../log/protocol.ts";
import { ObjectCache } from "../../offload/object-cache.ts";
import { ObjectReader } from "../../offload/object-reader.ts";
import { describeFault } from "../../offload/object-reads.ts";
import type { ClientRequest } from "../../ports/client-requests.ts";
import type { Verdict } from "../../raft/protocol.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duties/duties.ts";
import type { Retention } from "../duties/retention.ts";
import type { Links } from "../peers/links.ts";
import type { PeerPayload } from "../peers/wire/wire.ts";
import type { Then } from "../replica/pending.ts";
import { isAdopting, ObjectAdoption } from "./adoption.ts";
import { ObjectComparison } from "./comparison.ts";
import { ObjectExpiry } from "./expiry.ts";
import { Job } from "./job.ts";
import { ObjectTotals, type OffloadStatus } from "./status.ts";
import { Steps } from "./steps.ts";
import { FORKED, ObjectSweep } from "./sweep.ts";
import { ObjectUploads } from "./uploads.ts";

/** Trims that come within this time share one look at the objects. */
const AFTER_TRIM = millis(1000);
const WARN_AGAIN = millis(60_000);

const BACKLOG_FULL: Fault = {
  code: "overloaded",
  what: "too much waits for an object store that fails or is slow (offload-backlog-bytes)",
  retryAfterMs: 1000,
};

const LOG_BUSY: Fault = { code: "overloaded", what: "uncommitted entries", retryAfterMs: 100 };

export type OffloadRequest = Extract<ClientRequest, { kind: "adopt-objects" | "find-unlisted" }>;

export interface OffloadingParts {
  readonly links: Links;
  readonly retention: Pick<Retention, "mayUseAge">;
  /** Readers of these partitions can go on. */
  loaded(now: Instant, partitions: Iterable<PartitionId>): void;
}

export class Offloading implements Duty {
  readonly objects: ObjectReader;
  readonly #context: NodeContext;
  readonly #cache: ObjectCache;
  readonly #steps: Steps;
  readonly #comparison: ObjectComparison;
  readonly #uploads: ObjectUploads;
  readonly #sweep: ObjectSweep;
  readonly #jobs: Readonly<Record<"uploads" | "expiry" | "sweep" | "adoption", Job>>;
  readonly #allJobs: readonly Job[];
  readonly #totals = new ObjectTotals();
  #isLeading = false;
  #warnAt = 0 as Instant;

  constructor(context: NodeContext, { links, retention, loaded }: OffloadingParts) {
    this.#context = context;
    const failed = (now: Instant, fault: Fault) => this.#readFailed(now, fault);
    this.#cache = new ObjectCache(context.store, { loaded, failed }, context.options.logSizes);
    this.objects = new ObjectReader(this.#cache);
    this.#steps = new Steps(context);
    this.#comparison = new ObjectComparison(this.#steps, links);
    this.#uploads = new ObjectUploads(this.#steps, this.#comparison);
    this.#sweep = new ObjectSweep(this.#steps, retention);
    const expiry = new ObjectExpiry(this.#steps, retention);
    const adoption = new ObjectAdoption(this.#steps);
    this.#jobs = {
      uploads: new Job(context, "uploads", () => this.#uploads.round()),
      expiry: new Job(context, "expiry", () => expiry.round()),
      sweep: new Job(context, "deletion", () => this.#sweep.round()),
      adoption: new Job(context, "adoption", () => adoption.round()),
    };
    this.#allJobs = Object.values(this.#jobs);
  }

  get deadline(): Instant {
    let due = this.#comparison.runner.deadline;
    if (this.#isLeading) for (const job of this.#allJobs) due = earlier(due, job.deadline);
    return due;
  }

  advance(now: Instant): void {
    this.#comparison.runner.advance(now);
    if (!this.#isLeading && this.#mayLead) {
      this.#isLeading = true;
      for (const job of this.#allJobs) job.schedule(now);
    }
    for (const job of this.#allJobs) {
      if (!this.#isLeading || now < job.deadline) continue;
      // A job proposes entries, so it must see the whole log.
      this.#context.replica.settleEvents();
      if (this.#isLeading) job.advance(now);
    }
  }

  /** Until a new leader has committed an entry, it may not know the latest objects. */
  get #mayLead(): boolean {
    const { raft, state } = this.#context.replica;
    if (this.#context.options.offloadTo === undefined || raft?.role !== "leader") return false;
    return state.committed.term === raft.term && state.featureLevel >= AGEING_LEVEL;
  }

  onLeadershipLost(): void {
    this.#isLeading = false;
    for (const job of this.#allJobs) job.cancel();
    this.#uploads.reset();
    this.#sweep.reset();
  }

  stop(): void {
    this.#comparison.runner.cancel();
    this.onLeadershipLost();
  }

  onMessage(now: Instant, from: MemberId, payload: PeerPayload): void {
    if (payload.kind === "compare") this.#comparison.received(now, from, payload.message);
  }

  onLogOutput(now: Instant, { rolled }: LogOutput): void {
    if (this.#isLeading && rolled !== null) this.#jobs.uploads.schedule(now);
  }

  onPressure(now: Instant): void {
    if (this.#isLeading) this.#jobs.uploads.schedule(now);
  }

  onControlEntry({ control }: EntryHead): void {
    if (!this.#isLeading) return;
    const now = this.#context.now();
    const { uploads, expiry, sweep, adoption } = this.#jobs;
    const change = control?.kind === "offload" ? control.change.kind : null;
    if (control?.kind === "settings" || change === "adopting") sweep.schedule(now);
    if (change === "adopting") adoption.schedule(now);
    if (control?.kind === "settings" || control?.kind === "topic") {
      uploads.schedule(now);
      expiry.schedule(now);
    }
    const discards = control?.kind === "trim" && control.partition?.discards === true;
    if (discards || change === "stored") expiry.schedule(after(now, AFTER_TRIM));
    if (change === "stored" && sweep.isResting) sweep.schedule(now);
  }

  /** Why records for a topic are refused; null unless too much waits for the store. */
  refusalFor(topicId: number): Fault | null {
    if (!this.#isRefusing) return null;
    const { topics } = this.#context.replica.state;
    const topic = topics.withId(topicId);
    return topic === null || topics.localRetentionOf(topic) === null ? null : BACKLOG_FULL;
  }

  /**
   * A large backlog alone is no reason: a topic has one when it begins to offload. But a full disk
   * would stop every topic, so on a filling one appends wait for the uploads.
   */
  get #isRefusing(): boolean {
    const { backlog, isFailing, isBehind } = this.#uploads;
    if (backlog.bytes === 0 || (!isFailing && !isBehind)) return false;
    const { replica, duties } = this.#context;
    if (duties.pressure !== "plenty") return true;
    return isFailing && backlog.bytes > replica.state.settings.committed["offload-backlog-bytes"];
  }

  /** Why nothing can be offloaded through this node; null if it has a store. */
  get faultOfStore(): Fault | null {
    const hasStore = this.#context.options.offloadTo !== undefined;
    return hasStore ? null : { code: "change-refused", what: NO_STORE };
  }

  /** Only for the leader. */
  request(now: Instant, request: OffloadRequest, notLeader: () => Fault): void {
    const { output } = this.#context;
    const { requestId } = request;
    const refuse = (fault: Fault) => output.answer({ kind: "fault", requestId, fault });
    const fault = this.faultOfStore ?? (this.#mayLead ? null : notLeader());
    if (fault !== null) refuse(fault);
    else if (request.kind === "find-unlisted")
      output.answer({ kind: "unlisted", requestId, names: this.#unlistedAmong(request.names) });
    else {
      this.#adopt(now, request.isCopy, (verdict) => {
        if (verdict.kind === "committed") output.answer({ kind: "done", requestId });
        else if (verdict.kind === "unknown") refuse({ code: "outcome-unknown" });
        else refuse(verdict.why === "overloaded" ? LOG_BUSY : notLeader());
      });
    }
  }

  /** A copy of a cluster first takes a new writer, which makes all its objects borrowed. */
  #adopt(now: Instant, isCopy: boolean, then: Then<Verdict>): void {
    const { replica } = this.#context;
    const writer = isCopy ? this.#steps.nonce() : this.#steps.writer;
    const change = { kind: "adopting", founding: replica.founding?.id ?? "", writer } as const;
    // The fork is that of the old writer.
    if (isCopy) this.#sweep.reset();
    replica.propose(now, controlDraft({ kind: "offload", change }, 0 as WallMs), then);
  }

  /** The names that are no object of a topic, no dead object, no upload and no claim of this cluster. */
  #unlistedAmong(names: readonly string[]): string[] {
    const { offload } = this.#context.replica.state.topics;
    const unlisted = new Set(names);
    for (const { objects } of [...offload.topics, ...offload.dead])
      for (const { name } of objects) unlisted.delete(name);
    const claims = offload.use.claims.map((nonce) => `${this.#steps.writer}/claims/${nonce}-`);
    const prefixes = [...claims, ...this.#uploads.prefixes];
    return [...unlisted].filter((name) => !prefixes.some((prefix) => name.startsWith(prefix)));
  }

  /** By id, the topics that have objects or waiting records. */
  sizes(): Map<number, OffloadSizes> {
    const { offload } = this.#context.replica.state.topics;
    const due = this.#uploads.backlog.topics;
    const ids = [...offload.topics.map(({ id }) => id), ...due.keys()];
    return new Map(
      ids.map((id) => {
        const { objects = [], bytes: offloadedBytes = 0 } = offload.topic(id) ?? {};
        return [
          id,
          { objects: objects.length, offloadedBytes, waitingBytes: due.get(id)?.bytes ?? 0 },
        ];
      }),
    );
  }

  /** Null if this node has no store and the cluster needs none. */
  status(): OffloadStatus | null {
    const { options, replica } = this.#context;
    const { needsStore, ...totals } = this.#totals.of(replica.state, this.#steps.writer);
    const hasStore = options.offloadTo !== undefined;
    if (!hasStore && !needsStore) return null;
    const problems = this.#allJobs.flatMap(({ problem }) => problem ?? []);
    if (this.#sweep.isForked) problems.push(FORKED);
    if (!hasStore) problems.push(`topics offload, but ${NO_STORE}`);
    return {
      ...totals,
      address: options.offloadTo ?? "",
      waitingBytes: this.#uploads.backlog.bytes,
      cacheBytes: this.#cache.bytes,
      isAdopting: totals.borrowedObjects > 0 && isAdopting(this.#steps),
      isRefusing: this.#isRefusing,
      problem: problems[0] ?? "",
    };
  }

  #readFailed(now: Instant, fault: Fault): void {
    if (now < this.#warnAt) return;
    this.#warnAt = after(now, WARN_AGAIN);
    this.#context.output.notice("warn", "object-unreadable", { why: describeFault(fault) });
  }
}
