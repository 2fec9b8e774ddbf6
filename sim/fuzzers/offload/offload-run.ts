// Runs offloaded objects alone: their readers, their expiry and their deletion. The run plays the
// uploads. The store fails and answers in any order, the leader changes, and a copy of the cluster
// comes and goes. Records go only for a reason, and objects only after their grace.

import { AGEING_LEVEL } from "../../../src/core/base/features.ts";
import { millis } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { controlDraft } from "../../../src/core/entries/control.ts";
import type { NodeContext } from "../../../src/core/node/context.ts";
import { claimsFolderOf, nonceOf } from "../../../src/core/node/offload/claims.ts";
import { ObjectExpiry } from "../../../src/core/node/offload/expiry.ts";
import { OffloadJob } from "../../../src/core/node/offload/job.ts";
import { ObjectTotals } from "../../../src/core/node/offload/status.ts";
import { OffloadSteps } from "../../../src/core/node/offload/steps.ts";
import { StoreCheck } from "../../../src/core/node/offload/store-check.ts";
import { ObjectSweep } from "../../../src/core/node/offload/sweep.ts";
import { LATEST } from "../../../src/core/state/history.ts";
import { demand } from "../expectations.ts";
import { SoloLog } from "../solo-log.ts";
import { drawWeighted } from "../weights.ts";
import { ObjectReaders } from "./object-readers.ts";
import { FuzzedOffloadTopic } from "./offloaded-topic.ts";
import { SlowStore } from "./slow-store.ts";

const WRITER = "writer";
const INPUTS = {
  upload: 8,
  trim: 1,
  seek: 10,
  read: 14,
  serve: 40,
  commit: 10,
  wait: 12,
  weather: 2,
  harm: 2,
  role: 1,
  copy: 1,
  leap: 1,
};
/** Longer than any pause, grace or claim of a run. */
const CALM_MS = 400_000;
const CALM_STEP_MS = 10_000;
const ROUNDS_MAX = 20_000;

export class OffloadRun {
  readonly #prng: Prng;
  readonly #log = new SoloLog();
  readonly #store: SlowStore;
  readonly #topic: FuzzedOffloadTopic;
  readonly #readers: ObjectReaders;
  readonly #sweep: ObjectSweep;
  readonly #jobs: readonly OffloadJob[];
  readonly #retentionMs: number | null;
  readonly #keepMs: number;
  /** When no entry had dropped each object yet. */
  readonly #listedAt = new Map<string, number>();
  /** When no such entry was committed yet, by the store's clock. */
  readonly #readableAt = new Map<string, number>();
  /** The claim of a copy: it needs the objects until `untilMs`, and a listing has shown that. */
  #copy = { name: "", untilMs: 0, isKnown: false };

  constructor(prng: Prng) {
    const log = this.#log;
    this.#prng = prng;
    this.#retentionMs = prng.pick([null, 10_000, 60_000]);
    this.#keepMs = prng.pick([1000, 20_000]);
    log.append(controlDraft({ kind: "feature-level", level: AGEING_LEVEL }, log.time));
    const changes = { "offload-keep-ms": this.#keepMs };
    log.append(controlDraft({ kind: "settings", changes }, log.time));
    this.#store = new SlowStore(prng, log, (name) => this.#checkDeletion(name));
    this.#topic = new FuzzedOffloadTopic(prng, log, this.#store, this.#retentionMs);
    this.#readers = new ObjectReaders(prng, log, this.#store, this.#topic);
    const context = this.#makeContext();
    const steps = new OffloadSteps(context);
    const check = new StoreCheck(steps, new ObjectTotals());
    const retention = {
      ageLimitOf: (_: unknown, limitMs: number) => limitMs,
      findWaitingTopics: () => () => false,
    };
    const expiry = new ObjectExpiry(steps, check, retention);
    this.#sweep = new ObjectSweep(steps, check, retention);
    this.#jobs = [
      new OffloadJob(context, "expiry", () => expiry.round()),
      new OffloadJob(context, "deletion", () => this.#sweep.round()),
    ];
  }

  step(): void {
    const [prng, log, store] = [this.#prng, this.#log, this.#store];
    const input = drawWeighted(prng, INPUTS);
    if (input === "upload") this.#topic.upload(WRITER);
    else if (input === "trim") this.#topic.trim();
    else if (input === "seek") this.#readers.seek();
    else if (input === "read") this.#readers.readOn();
    else if (input === "serve") for (let left = prng.pick([1, 6]); left > 0; left--) this.#serve();
    else if (input === "commit") log.commit();
    else if (input === "wait") log.now += prng.pick([1, 500, 2000, 8000]);
    else if (input === "weather") store.failPercent = prng.pick([0, 0, 20, 100]);
    else if (input === "harm") this.#harm();
    else if (input === "role") this.#changeLeader();
    else if (input === "leap") this.#leap(prng.pick([500, 30_000]));
    else if (prng.chance(1, 3)) this.#startCopy();
    if (input === "upload" || input === "trim") this.#schedule();
    this.#advance();
  }

  /** The store is well again. All that is left can be read, and in the end all that is due is gone. */
  end(): void {
    const [log, store, readers] = [this.#log, this.#store, this.#readers];
    store.failPercent = 0;
    store.harms.clear();
    this.#settle();
    log.now += CALM_STEP_MS;
    readers.isWell = true;
    readers.rewind();
    for (let left = ROUNDS_MAX; !readers.isDone; left--) {
      demand(left > 0, "readers reach the end of their partitions");
      readers.readOn();
      this.#serve();
    }
    for (const endMs = log.now + CALM_MS; log.now < endMs; log.now += CALM_STEP_MS) this.#settle();
    const needed = new Set<string>();
    for (const [id, batches] of this.#topic.batches)
      for (const { object, endOffset } of this.#retentionMs === null ? batches : [])
        if (endOffset > (this.#topic.trims.get(id) ?? 0)) needed.add(object);
    // Objects go oldest first.
    const names = [...this.#listedAt.keys()];
    const first = names.findIndex((name) => needed.has(name));
    const left = names.slice(0, first < 0 ? undefined : first).filter((n) => store.objects.has(n));
    demand(left.length === 0, "objects that no reader needs are deleted", { left });
    demand(log.state.topics.offload.dead.length === 0, "the log forgets deleted objects");
  }

  #makeContext(): NodeContext {
    const log = this.#log;
    const replica = {
      state: log.state,
      founding: { id: WRITER },
      log: { extents: [], periodOf: () => 0 },
    };
    return {
      replica,
      gate: log.gate,
      store: this.#store,
      prng: this.#prng,
      options: { offloadTo: "s", electionTimeoutMax: millis(300) },
      clocks: { time: () => log.time, stamp: () => log.time },
      now: () => log.instant,
      duties: { wake() {} },
      output: { notice() {} },
    } as unknown as NodeContext;
  }

  #schedule(): void {
    for (const job of this.#jobs) job.schedule(this.#log.instant);
  }

  #advance(): void {
    const { offload } = this.#log.state.topics;
    const listed = offload.topic(this.#topic.id)?.objects.map(({ name }) => name) ?? [];
    for (const name of listed) this.#readableAt.set(name, this.#log.now + this.#store.aheadMs);
    for (const { name } of offload.topic(this.#topic.id, LATEST)?.objects ?? [])
      this.#listedAt.set(name, this.#log.now);
    for (const job of this.#jobs) job.advance(this.#log.instant);
    this.#copy.isKnown ||= this.#sweep.fork?.includes(this.#copy.name) === true;
    this.#checkStarts(listed);
  }

  #serve(): void {
    this.#store.serveOne();
    this.#readers.wake();
    this.#advance();
  }

  #settle(): void {
    const [log, store] = [this.#log, this.#store];
    this.#advance();
    for (let left = ROUNDS_MAX; store.requests.length > 0 || log.hasProposals; left--) {
      demand(left > 0, "the work of a leader comes to an end");
      log.commit();
      this.#serve();
    }
  }

  #harm(): void {
    const [prng, { harms, objects }] = [this.#prng, this.#store];
    const names = [...this.#listedAt.keys()].filter((name) => objects.has(name));
    const from = prng.below(names.length + 1);
    harms.clear();
    for (const name of names.slice(from, from + prng.pick([0, 1, 1, 4])))
      harms.set(name, prng.pick([null, prng.below(objects.get(name)?.bytes.length ?? 1)]));
  }

  /** The node loses its term, and perhaps its last entries, and then wins the next one. */
  #changeLeader(): void {
    for (const job of this.#jobs) job.cancel();
    this.#sweep.reset();
    this.#log.changeRole(this.#prng);
    this.#log.changeRole(this.#prng);
    this.#log.commit();
    this.#schedule();
  }

  /** The store's clock leaps ahead. Claims age by it alone, but the grace of an object does not. */
  #leap(byMs: number): void {
    this.#store.aheadMs += byMs;
    this.#copy.untilMs -= byMs;
  }

  #startCopy(): void {
    const graceMs = this.#prng.pick([this.#keepMs, 60_000]);
    const name = `${claimsFolderOf(WRITER)}${nonceOf(`copy${this.#prng.uint32()}`, graceMs)}-hash`;
    this.#store.put(name, []);
    this.#copy = { name, untilMs: this.#log.now + graceMs, isKnown: false };
  }

  /** Records before a start are trimmed or expired, and the objects of all others are listed. */
  #checkStarts(listed: readonly string[]): void {
    const limit = this.#log.time - (this.#retentionMs ?? Infinity);
    for (const [id, batches] of this.#topic.batches) {
      const start = this.#topic.startOf(id);
      const next = batches.findIndex(({ endOffset }) => endOffset > start);
      const [gone, kept] = [batches.at(next < 0 ? -1 : next - 1), batches[next]];
      const isTrimmed = start <= (this.#topic.trims.get(id) ?? 0);
      const isExpired = (gone?.entry.timestamp ?? 0) < limit && start === gone?.endOffset;
      demand(isTrimmed || isExpired, "records go only by a trim or by their age", { id, start });
      const isListed = kept === undefined || listed.includes(kept.object);
      demand(isListed || kept.entry.timestamp < limit, "a record's object stays", { id, start });
    }
  }

  #checkDeletion(name: string): void {
    const { now } = this.#log;
    const { untilMs, isKnown } = this.#copy;
    if (name === this.#copy.name)
      demand(now >= untilMs, "the claim of a copy stays while it counts");
    const [listedAt, readableAt] = [this.#listedAt.get(name), this.#readableAt.get(name)];
    if (listedAt === undefined || readableAt === undefined) return;
    const deadMs = [now - listedAt, now + this.#store.aheadMs - readableAt];
    const isDue = Math.min(...deadMs) >= this.#keepMs;
    demand(isDue, "an object is deleted only after its grace, by both clocks", { name, deadMs });
    demand(!isKnown || now >= untilMs, "no object is deleted while a copy is alive", { name });
  }
}
