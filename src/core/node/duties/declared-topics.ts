// Creates the topics in a node's settings: in a new cluster, and once after each start of a lone
// voter. In a larger cluster, a restart must not bring back a deleted topic. Topics that exist are
// never changed.

import { AGEING_LEVEL } from "../../base/features.ts";
import { after, type Instant, millis, NEVER } from "../../base/ids.ts";
import { withDefaults } from "../../entries/cluster-settings.ts";
import { controlDraft } from "../../entries/control.ts";
import type { NodeContext } from "../context.ts";
import type { DeclaredTopic } from "../protocol.ts";
import type { Duty } from "./duties.ts";

/** A follower waits this long for its topics. Its leader may have another list, and never create them. */
const FOLLOWER_WAIT = millis(10_000);

/** Whether all topics that were ever created are declared, still exist, and have had no record. */
export function hasOnlyDeclaredTopics({ options, replica }: NodeContext): boolean {
  const { topics, committed } = replica.state;
  let partitions = 0;
  for (const { name } of options.declaredTopics ?? [])
    partitions += topics.latest(name)?.partitions.length ?? 0;
  return (
    partitions === topics.partitionsEverCreated &&
    topics.totals.recordsAppended <= committed.endOffset
  );
}

export class DeclaredTopics implements Duty {
  /** When to try again after a refusal. */
  deadline: Instant = NEVER;
  readonly #context: NodeContext;
  readonly #mustWait: () => boolean;
  /** The topics that this process may still have to create. */
  readonly #due: Set<DeclaredTopic>;
  #proposed = 0;
  #waitsUntil: Instant = NEVER;
  #hasStartedAlone = false;
  #hasStartedEmpty = false;

  /** `mustWait` says whether a client could not create a topic now either. */
  constructor(context: NodeContext, mustWait: () => boolean) {
    this.#context = context;
    this.#mustWait = mustWait;
    this.#due = new Set(context.options.declaredTopics);
  }

  /** A member that only restarts does not wait: in a rolling update, its leader has the old settings. */
  get awaitsTopics(): boolean {
    const isWaiting = this.#hasStartedAlone || this.#hasStartedEmpty;
    if (this.#due.size === 0 || !isWaiting || !this.#mayCreate) return false;
    if (this.#context.now() >= this.#waitsUntil) return false;
    const { topics } = this.#context.replica.state;
    return [...this.#due].some(({ name }) => topics.get(name) === null);
  }

  get #isAlone(): boolean {
    const { state, self } = this.#context.replica;
    const { voters } = state.membership;
    return voters.length === 1 && voters[0] === self;
  }

  get #mayCreate(): boolean {
    return (this.#hasStartedAlone && this.#isAlone) || hasOnlyDeclaredTopics(this.#context);
  }

  start(): void {
    this.#hasStartedAlone = this.#isAlone;
    this.#hasStartedEmpty = this.#context.replica.isEmpty;
  }

  /** Also called before a client's change of a topic, which could create one with other settings. */
  advance(now: Instant): void {
    if (this.deadline <= now) this.deadline = NEVER;
    if (this.#due.size === 0 || this.#proposed > 0) return;
    const { replica, clocks } = this.#context;
    replica.settleEvents();
    const isFollowing = replica.raft?.leader != null && replica.raft.role !== "leader";
    if (!isFollowing) this.#waitsUntil = NEVER;
    else if (this.#waitsUntil === NEVER) this.#waitsUntil = after(now, FOLLOWER_WAIT);
    if (replica.raft?.role !== "leader" || this.deadline !== NEVER || clocks.mustWait(false))
      return;
    if (!this.#mayCreate) this.#due.clear();
    else if (this.#mustWait()) this.#retryLater();
    else for (const topic of this.#due) this.#create(now, topic);
  }

  #create(now: Instant, topic: DeclaredTopic): void {
    const { replica, clocks, output } = this.#context;
    const { topics, settings, latestFeatureLevel: level } = replica.state;
    const change = withDefaults(
      { kind: "create", ...topic },
      settings.latest,
      level < AGEING_LEVEL,
    );
    const refusal = topics.checkTopic(change, level);
    if (refusal !== null) {
      this.#due.delete(topic);
      if (topics.latest(topic.name) === null)
        output.notice("warn", "declared-topic-refused", {
          topic: topic.name,
          fault: JSON.stringify(refusal.fault),
        });
      return;
    }
    this.#proposed++;
    replica.propose(now, controlDraft({ kind: "topic", change }, clocks.stamp(now)), ({ kind }) => {
      this.#proposed--;
      if (kind !== "committed") return this.#retryLater();
      this.#due.delete(topic);
      output.notice("info", "declared-topic-created", { topic: topic.name });
    });
  }

  #retryLater(): void {
    const { duties, options } = this.#context;
    this.deadline = after(this.#context.now(), options.heartbeatInterval);
    duties.wake();
  }
}
