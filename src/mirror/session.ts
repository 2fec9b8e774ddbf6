// A mirror's options, and what it knows while it is connected to both clusters. After an outage it
// begins a new session, because either cluster may have been restored meanwhile.

import type { Cursor, TopicDescription } from "../client/client.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import type { MirrorClock } from "./clock.ts";
import { MirrorError, nullIf, type Side } from "./side.ts";

/** Progress of one partition. */
export interface Mirrored {
  readonly topic: string;
  readonly partition: number;
  /** Source offsets: the first one, and the one after the last. */
  readonly from: number;
  readonly end: number;
  readonly records: number;
}

export interface MirrorNotice {
  /** Null: it concerns all topics. */
  readonly topic: string | null;
  readonly code: string;
  readonly message: string;
}

/** A topic as the source had it at `atMs` or later. */
export interface Described {
  readonly topic: TopicDescription;
  readonly atMs: number;
}

/** A time at which a copy lacked no tombstone, and how long the topic kept them then. */
export interface Completion {
  readonly atMs: number;
  readonly keptMs: number;
}

export interface MirrorOptions {
  /** Names of topics; one that ends in `*` stands for all that begin so. */
  readonly topics: readonly string[];
  /** The mirror's name in the target. Null: the source's cluster id. */
  readonly name: string | null;
  /** The source offset at which a new mirror of the default topic begins. Null: the first. */
  readonly begin: number | null;
  readonly follow: boolean;
  /** Continues behind records that the source removed before they were copied. */
  readonly skipGaps: boolean;
  /** With `follow`, how often to compare the topics of both sides. */
  readonly pollMs: number;
  /** A cluster that does not answer a poll for this long counts as down. */
  readonly silenceMs: number;
  readonly signal: AbortSignal;
  readonly advanced: (step: Mirrored) => void;
  readonly notice: (notice: MirrorNotice) => void;
}

export interface MirrorSession extends MirrorOptions {
  readonly name: string;
  /** Whether the user has given the name. */
  readonly isNamed: boolean;
  readonly clock: MirrorClock;
  readonly source: Side;
  readonly target: Side;
  /** The clusters' random ids, or their configured ones if their logs have none. */
  readonly sourceId: string;
  readonly targetId: string;
  /** All ids under which the source may have been stored. */
  readonly sourceIds: readonly string[];
  /** The cursors of all mirrors in the target when the session began. */
  readonly known: readonly Cursor[];
  /** OLD DATA 0.1b: cursors that its mirror left in the source when it mirrored the target there. */
  readonly reverseMirrors: readonly Cursor[];
  readonly canSeeOrigins: boolean;
  /** When each topic's copy was last found complete, by its name. It outlasts the jobs. */
  readonly completions: Map<string, Completion & { readonly copy: string }>;
  readonly slots: Slots;
  /** How many more partitions may keep a stream open. The others are polled. */
  streamsLeft: number;
}

/** How many partitions catch up at once. */
const AT_ONCE = 16;
/** By default a connection carries 1,024 calls, and further ones wait. */
const STREAMS_MAX = 256;

export async function openSession(
  source: Side,
  target: Side,
  clock: MirrorClock,
  options: MirrorOptions,
): Promise<MirrorSession> {
  const from = await source.call((client) => client.status());
  const to = await target.call((client) => client.status());
  const instances = new Set(from.members.map(({ instance }) => instance));
  if (to.members.some(({ instance }) => instance !== "" && instances.has(instance))) {
    throw new CommandError("source and target are the same cluster", EXIT.usage);
  }
  const canSeeOrigins = await mayReadOrigins(source);
  const inSource = canSeeOrigins ? await source.cursors("mirror/") : [];
  const known = await target.cursors("mirror/");
  // A node that has just started may have answered `status` before it knew its cluster.
  const sourceId = from.founding || source.client.cluster || from.clusterId;
  const targetId = to.founding || target.client.cluster || to.clusterId;
  return {
    ...options,
    source,
    target,
    sourceId,
    targetId,
    known,
    canSeeOrigins,
    clock,
    name: options.name ?? from.clusterId,
    isNamed: options.name !== null,
    completions: new Map(),
    sourceIds: [sourceId, from.clusterId],
    reverseMirrors: inSource.filter(({ name }) => name.endsWith(`/of/${targetId}`)),
    slots: new Slots(AT_ONCE),
    streamsLeft: STREAMS_MAX,
  };
}

/** A list leaves out forbidden cursors silently, so this asks for one by name. */
async function mayReadOrigins(source: Side): Promise<boolean> {
  try {
    await source.call((client) => {
      return client.fetchCursor("mirror/origins/").catch(nullIf("cursor-not-found"));
    });
    return true;
  } catch (error) {
    if (error instanceof MirrorError && error.code === "permission-denied") return false;
    throw error;
  }
}

/** Limits how much work runs at once. */
class Slots {
  #free: number;
  readonly #waiting: (() => void)[] = [];

  constructor(count: number) {
    this.#free = count;
  }

  async run<Result>(signal: AbortSignal, work: () => Promise<Result>): Promise<Result> {
    if (this.#free > 0) this.#free--;
    else await new Promise<void>((resolve) => this.#waiting.push(resolve));
    try {
      signal.throwIfAborted();
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#free++;
      else next();
    }
  }
}
