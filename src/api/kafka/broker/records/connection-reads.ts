// What a connection keeps from one Fetch for the next, so that it does not begin with nothing.
//
// A consumer at the end of its partitions waits for the same ones again and again, so the node keeps
// that wait, and only changed partitions cost it anything.
//
// A consumer that is behind asks for more only when it has gone through a response. Its next records
// are read meanwhile. They are committed, so they stay right; the Fetch that takes them checks rights,
// leadership and offsets as any other does.

import { type Fault, isFault } from "../../../../core/base/faults.ts";
import { after, type Instant, millis, type RequestId } from "../../../../core/base/ids.ts";
import { ENTRY_OBJECT_BYTES } from "../../../../core/entries/entry.ts";
import type { FetchedBatch } from "../../../../core/entries/joining/joined-batch.ts";
import type { FetchPart, PartitionEntries } from "../../../../core/ports/client-requests.ts";
import type { Clock } from "../../../../core/ports/clock.ts";
import type { Caller } from "../../../service/caller.ts";
import type { AnswerTo } from "../../../service/in-flight.ts";
import { sizeOf } from "../../../service/memory/charged-reads.ts";
import { NO_TIMEOUT, type NodeRequests } from "../../../service/node-requests.ts";
import { FetchSession, type SessionRoom } from "./fetch-session.ts";

/** What is kept goes after this time. A consumer that takes longer would gain little. */
const KEPT = millis(500);
const SLACK_BYTES = 16 * 1024;

/** What the connections of a broker may still keep. */
export interface ReadRoom extends SessionRoom {
  aheadBytes: number;
}

export function readRoom(aheadBytes: number = 32 * 1024 * 1024): ReadRoom {
  return { partitions: 200_000, aheadBytes };
}

interface Context {
  readonly service: { readonly node: Pick<NodeRequests, "ask" | "release"> };
  readonly clock: Pick<Clock, "now">;
}

export interface ReadAheadPlan {
  readonly parts: readonly FetchPart[];
  readonly bytesMax: number;
}

export interface ReadEarly {
  readonly part: FetchPart;
  readonly result: PartitionEntries<FetchedBatch>;
}

export class ConnectionReads {
  readonly session: FetchSession;
  readonly #context: Context;
  readonly #room: ReadRoom;
  #isClosed = false;
  /** Null while a Fetch runs. */
  #keptUntil: Instant | null = 0 as Instant;
  /** Whether the current Fetch came soon after the last one's response. */
  #isPrompt = false;
  /** The wait that the node keeps. It tells changed parts by their identity and place. */
  #waitId: RequestId | null = null;
  #waitParts: readonly FetchPart[] = [];
  #plan: ReadAheadPlan | null = null;
  #ahead: { readonly early: Promise<ReadEarly[]>; chargedBytes: number } | null = null;

  constructor(context: Context, room: ReadRoom) {
    this.#context = context;
    this.#room = room;
    this.session = new FetchSession(room);
  }

  /** A Fetch begins. Returns what was read for it, in the order in which it was read. */
  begin(): Promise<ReadEarly[]> | null {
    const now = this.#context.clock.now();
    this.expire(now);
    this.#isPrompt = this.#keptUntil !== null && now < this.#keptUntil;
    this.#keptUntil = null;
    const ahead = this.#ahead;
    this.#dropAhead();
    return ahead?.early ?? null;
  }

  /** The Fetch has its response. `next` is what the consumer has not got yet. */
  end(next: () => ReadAheadPlan | null): void {
    this.#keptUntil = after(this.#context.clock.now(), KEPT);
    if (this.#isClosed) this.close();
    else if (this.#isPrompt) this.#plan = next();
  }

  /** The response has left, so reading does not delay it. */
  readAhead(): void {
    const plan = this.#plan;
    this.#plan = null;
    if (plan === null || plan.bytesMax > this.#room.aheadBytes) return;
    this.#room.aheadBytes -= plan.bytesMax;
    const answer = this.#context.service.node.ask(null, { kind: "fetch-partitions", ...plan });
    const early: Promise<ReadEarly[]> = answer.then((read) => {
      const found = earlyOf(plan, read);
      if (this.#ahead?.early !== early) return found;
      // Small entries take several times their bytes. The space may now be overdrawn for a moment.
      const bytes = memoryOf(found);
      this.#room.aheadBytes -= bytes - this.#ahead.chargedBytes;
      this.#ahead.chargedBytes = bytes;
      return found;
    });
    this.#ahead = { early, chargedBytes: plan.bytesMax };
  }

  /** The part at this place of the last wait. Passing it again spares the node its work. */
  waitPartAt(nth: number): FetchPart | undefined {
    return this.#waitParts[nth];
  }

  async wait(
    caller: Caller,
    { parts, bytesMax }: ReadAheadPlan,
  ): Promise<AnswerTo<"fetch-partitions"> | Fault> {
    const { node } = this.#context.service;
    const last = this.#waitId;
    const request = { kind: "fetch-partitions", parts, bytesMax, isKept: true } as const;
    this.#waitId = null;
    this.#waitParts = parts;
    const answer = await node.ask(
      caller,
      last === null ? request : { ...request, continues: last },
      NO_TIMEOUT,
    );
    if (!isFault(answer)) this.#waitId = answer.requestId;
    // The request may not have reached the node.
    else if (last !== null) node.release(last);
    return answer;
  }

  expire(now: Instant): void {
    if (this.#keptUntil !== null && now >= this.#keptUntil) this.#drop();
  }

  close(): void {
    this.#isClosed = true;
    this.session.close();
    this.#drop();
  }

  #drop(): void {
    if (this.#waitId !== null) this.#context.service.node.release(this.#waitId);
    this.#waitId = null;
    this.#waitParts = [];
    this.#dropAhead();
  }

  #dropAhead(): void {
    this.#room.aheadBytes += this.#ahead?.chargedBytes ?? 0;
    this.#ahead = this.#plan = null;
  }
}

function memoryOf(early: readonly ReadEarly[]): number {
  let bytes = sizeOf(early, "kafka", 0).memoryBytes;
  for (const { result } of early)
    for (const batch of result.entries)
      bytes += batch.kind === "joined" ? batch.body.length : ENTRY_OBJECT_BYTES;
  return bytes;
}

/** The next Fetch finds out about faults itself. It also reads a batch that exceeds the plan's space. */
function earlyOf(
  { parts, bytesMax }: ReadAheadPlan,
  answer: AnswerTo<"fetch-partitions"> | Fault,
): ReadEarly[] {
  if (isFault(answer)) return [];
  const early = answer.parts.flatMap(({ nth, result }) =>
    isFault(result) || result.entries.length === 0 ? [] : { part: parts[nth] as FetchPart, result },
  );
  return sizeOf(early, "kafka", 0).sentBytes > 2 * bytesMax + SLACK_BYTES ? [] : early;
}
