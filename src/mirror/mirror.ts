// Supervises a mirror. It compares the topics of both clusters again and again, and runs one job
// for each topic. Whatever changes or fails, the remedy is the same: the job starts again, and finds
// its position in the target. If a cluster does not answer, all jobs do.

import { onAbort } from "../client/abort-signals.ts";
import type { CairnClient, TopicDescription } from "../client/client.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import { type MirrorClock, pause } from "./clock.ts";
import { topicPrefix } from "./positions.ts";
import { type Described, type MirrorOptions, type MirrorSession, openSession } from "./session.ts";
import { isOvertaken, MirrorError, mirrored, Side, type SideName } from "./side.ts";
import { MirroredTopic } from "./topic-copy.ts";

/** A topic that keeps failing is tried again after at most this many polls. */
const BACKOFF_POLLS_MAX = 12;
/** How often trouble that lasts is reported. */
const REMIND_MS = 3_600_000;

interface Job {
  /** The source's topic at the last poll. */
  polled: Described;
  /** The id of the target's topic. */
  targetId: number | undefined;
  readonly stop: AbortController;
  ended: Promise<void>;
  isCancelled: boolean;
  /** Failures in a row, and the polls until the next attempt. */
  failures: number;
  pollsLeft: number;
}

/** All that a mirror has of the world. */
export interface MirrorPorts {
  readonly connect: (side: SideName) => CairnClient;
  readonly clock: MirrorClock;
}

export class Mirror {
  readonly #connect: MirrorPorts["connect"];
  readonly #clock: MirrorClock;
  readonly #options: MirrorOptions;
  readonly #jobs = new Map<string, Job>();
  /** By topic; null for a whole cluster. */
  readonly #troubles = new Map<string | null, { error: MirrorError; reportedAt: number }>();
  /** Set once both sides have answered. */
  #hasStarted = false;

  constructor({ connect, clock }: MirrorPorts, options: MirrorOptions) {
    this.#connect = connect;
    this.#clock = clock;
    this.#options = options;
  }

  /** Resolves with the errors of the topics that are not copied. They were reported already. */
  async run(): Promise<ReadonlyMap<string, MirrorError>> {
    const { follow, signal } = this.#options;
    while (!signal.aborted) {
      try {
        await this.#runSession();
        break;
      } catch (error) {
        if (signal.aborted) break;
        if (!follow || !(error instanceof MirrorError)) throw error;
        const isRefused = error.code === "permission-denied" || error.code === "unauthenticated";
        if (isRefused && !this.#hasStarted) throw error;
        this.#failed(null, error);
        await this.#pause();
      }
    }
    const errors = new Map<string, MirrorError>();
    for (const [topic, { error }] of this.#troubles) if (topic !== null) errors.set(topic, error);
    return errors;
  }

  async #runSession(): Promise<void> {
    const { follow, signal } = this.#options;
    const source = new Side("source", this.#connect("source"));
    const target = new Side("target", this.#connect("target"));
    const close = () => {
      for (const job of this.#jobs.values()) cancel(job);
      source.client.destroy();
      target.client.destroy();
    };
    const forget = onAbort(signal, close);
    const allEnded = () => Promise.all([...this.#jobs.values()].map(({ ended }) => ended));
    try {
      const session = await openSession(source, target, this.#clock, this.#options);
      if (!this.#hasStarted && !(await this.#checkNames(session)) && follow) return;
      this.#hasStarted = true;
      do {
        await this.#poll(session);
        await (follow ? this.#pause() : allEnded());
      } while (follow && !signal.aborted && !this.#isAllRefused());
    } finally {
      forget();
      close();
      await allEnded();
      this.#jobs.clear();
    }
  }

  /** False if a name matches no topic. */
  async #checkNames({ source, known, name, canSeeOrigins }: MirrorSession): Promise<boolean> {
    const { topics, follow, notice } = this.#options;
    const found = [...(await this.#list(source)).keys()];
    if (!canSeeOrigins) {
      const message = "source: cannot check for cycles; allow `consume` on cursor/mirror/* there";
      notice({ topic: null, code: "cycles-unchecked", message });
    }
    let isRight = true;
    for (const topic of topics.filter((given) => !found.some((one) => matches(one, given)))) {
      const what = "no topic that this client may read has such a name";
      // A mirror must survive a restart after one of its topics was deleted.
      const prefix = `${topicPrefix(name, topic)}/`;
      if (follow && (topic.endsWith("*") || known.some((one) => one.name.startsWith(prefix)))) {
        notice({ topic, code: "waiting", message: `source: ${what}; waiting for one` });
        continue;
      }
      const text = `${what}; compare --topics with \`cairn topics list\``;
      this.#failed(topic, new MirrorError("source", "no-match", text));
      isRight = false;
    }
    return isRight;
  }

  async #poll(session: MirrorSession): Promise<void> {
    // A job may create its topic while the lists are under way.
    const expected = new Map([...this.#jobs].map(([name, job]) => [name, job.targetId]));
    const atMs = this.#clock.wallNow();
    const [from, to] = await Promise.all([this.#list(session.source), this.#list(session.target)]);
    this.#recovered(null, "source and target answer again");
    for (const [name, job] of this.#jobs) {
      if (from.has(name)) continue;
      cancel(job);
      session.completions.delete(name);
      this.#jobs.delete(name);
      this.#troubles.delete(name);
      const message = "source: the topic was deleted; its copy stays until you delete it";
      session.notice({ topic: name, code: "source-deleted", message });
    }
    for (const [name, topic] of from) {
      const job = this.#jobs.get(name);
      const [was, now] = [expected.get(name), to.get(name)?.id];
      const isChanged = job === undefined || shapeOf(job.polled.topic) !== shapeOf(topic);
      const isReplaced = was !== undefined && was !== now;
      if (isChanged || isReplaced || --job.pollsLeft <= 0)
        this.#start(session, { topic, atMs }, now);
      else job.polled = { topic, atMs };
    }
  }

  #start(session: MirrorSession, polled: Described, targetId: number | undefined): void {
    const { topic } = polled;
    const before = this.#jobs.get(topic.name);
    if (before !== undefined) cancel(before);
    const job: Job = {
      polled,
      targetId,
      stop: new AbortController(),
      ended: Promise.resolve(before?.ended).then(() => this.#runJob(session, job)),
      isCancelled: false,
      failures: before?.failures ?? 0,
      pollsLeft: Number.POSITIVE_INFINITY,
    };
    this.#jobs.set(topic.name, job);
  }

  async #runJob(session: MirrorSession, job: Job): Promise<void> {
    const { name } = job.polled.topic;
    const { signal } = job.stop;
    let isFollowing = false;
    try {
      const copy = await session.slots.run(signal, () => MirroredTopic.open(session, name));
      job.targetId = copy.targetId;
      await copy.catchUp(signal);
      job.failures = 0;
      this.#recovered(name, "the target has caught up");
      isFollowing = session.follow;
      if (isFollowing) await copy.follow(() => job.polled, job.stop);
    } catch (error) {
      if (job.isCancelled) return;
      if (!(error instanceof MirrorError)) throw error;
      // Takes over at the first poll after the other instance has stopped.
      if (isOvertaken(error)) job.failures = 0;
      job.pollsLeft = Math.min(2 ** job.failures++, BACKOFF_POLLS_MAX);
      // A stream also breaks for reasons that the next attempt resolves or describes better.
      if (!isFollowing || error.isRefusal) this.#failed(name, error);
    }
  }

  async #list(side: Side): Promise<ReadonlyMap<string, TopicDescription>> {
    const { topics, silenceMs } = this.#options;
    const all = await side.callWithin(this.#clock, silenceMs, async (client) => {
      if (topics.some((name) => name !== DEFAULT_TOPIC)) return client.listTopics();
      return [await side.topic(DEFAULT_TOPIC)].filter((topic) => topic !== null);
    });
    const wanted = all.filter(({ name }) => topics.some((given) => matches(name, given)));
    return new Map(wanted.map((topic) => [topic.name, mirrored(topic)]));
  }

  /** Every named topic needs the operator, so there is nothing to wait for. */
  #isAllRefused(): boolean {
    return this.#options.topics.every((name) => this.#troubles.get(name)?.error.isRefusal);
  }

  #failed(topic: string | null, error: MirrorError): void {
    const known = this.#troubles.get(topic);
    const isSame = known?.error.code === error.code && known.error.side === error.side;
    if (isSame && this.#clock.now() - known.reportedAt < REMIND_MS) return;
    this.#troubles.set(topic, { error, reportedAt: this.#clock.now() });
    const next = this.#options.follow && !error.isRefusal ? "; retrying" : "";
    this.#options.notice({ topic, code: error.code, message: error.message + next });
  }

  #recovered(topic: string | null, message: string): void {
    if (this.#troubles.delete(topic)) this.#options.notice({ topic, code: "recovered", message });
  }

  #pause(): Promise<void> {
    return pause(this.#clock, this.#options.pollMs, this.#options.signal);
  }
}

function cancel(job: Job): void {
  job.isCancelled = true;
  job.stop.abort();
}

function matches(topic: string, given: string): boolean {
  return given.endsWith("*") ? topic.startsWith(given.slice(0, -1)) : topic === given;
}

function shapeOf({ id, partitions, settings }: TopicDescription): string {
  return JSON.stringify([id, partitions.length, settings]);
}
