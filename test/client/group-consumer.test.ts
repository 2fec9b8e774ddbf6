// Consumers of a group, with the server's machine in the same process and a clock that runs as fast
// as the event loop.

import { afterEach, describe, expect, test } from "vitest";
import { CairnError, type CairnErrorCode } from "../../src/client/errors.ts";
import {
  type ConsumeOptions,
  consumeGroup,
  type GroupBatch,
} from "../../src/client/groups/group-consumer.ts";
import { GroupParticipant } from "../../src/client/groups/group-member.ts";
import type {
  GroupCalls,
  GroupPartition,
  GroupReader,
  MemberClock,
  OwnedPartitions,
} from "../../src/client/groups/member-ports.ts";
import type { ReadRecord } from "../../src/client/reads/reader.ts";
import type { Offset, PartitionId } from "../../src/core/base/ids.ts";
import type { GroupRequest } from "../../src/core/groups/group-requests.ts";
import { Leader } from "../core/groups/machine.ts";

const RECORDS = 12;
const place = (id: number): GroupPartition => ({ id, topic: "a", partition: id - 1 });

/** The server, and the records of its partitions. */
class Server {
  readonly leader = new Leader();
  readonly #waiting = new Set<() => boolean>();
  #isOver = false;

  constructor() {
    void this.#run();
  }

  stop(): void {
    this.#isOver = true;
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      await new Promise((resolve) => setImmediate(resolve));
      this.leader.pass(5);
      for (const isDone of [...this.#waiting]) if (isDone()) this.#waiting.delete(isDone);
    }
  }

  /** Resolves once `result` returns one; rejects when the signal is aborted. */
  until<T>(result: () => T | undefined, signal?: AbortSignal): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#waiting.add(() => {
        const found = result();
        if (found !== undefined) resolve(found);
        else if (signal?.aborted !== true) return false;
        else reject(new CairnError("cancelled", "aborted"));
        return true;
      });
    });
  }

  get time(): MemberClock {
    const now = () => this.leader.now;
    const pause = async (ms: number) => {
      const end = now() + ms;
      await this.until(() => (now() >= end ? true : undefined));
    };
    const alarm = (ms: number, act: () => void) => {
      const end = now() + ms;
      const rings = () => {
        if (now() >= end) act();
        return now() >= end;
      };
      this.#waiting.add(rings);
      return () => this.#waiting.delete(rings);
    };
    return { now, pause, alarm };
  }
}

/** The calls of one client, which may lose its connection. */
class Calls implements GroupCalls {
  isCut = false;
  refusal: CairnErrorCode | null = null;
  isTrimmed = false;
  readonly warnings: string[] = [];
  readonly #server: Server;

  constructor(server: Server) {
    this.#server = server;
  }

  async #ask(request: GroupRequest, signal: AbortSignal): Promise<OwnedPartitions> {
    if (this.refusal !== null) throw new CairnError(this.refusal, "refused");
    if (this.isCut) await this.#server.until(() => (this.isCut ? undefined : true), signal);
    const { leader } = this.#server;
    const id = leader.ask(request);
    const answer = await this.#server.until(() => leader.answers.get(id), signal);
    if (answer.kind === "refused") throw new CairnError(answer.fault.code, "refused");
    if (answer.kind !== "assigned") return {} as OwnedPartitions;
    return { ...answer, partitions: answer.partitions.map(place) };
  }

  join(call: Parameters<GroupCalls["join"]>[0], signal: AbortSignal) {
    return this.#ask({ kind: "join", ...call }, signal);
  }

  heartbeat(call: Parameters<GroupCalls["heartbeat"]>[0], signal: AbortSignal) {
    const released = call.released as PartitionId[];
    return this.#ask({ kind: "heartbeat", ...call, released }, signal);
  }

  async leave(call: Parameters<GroupCalls["leave"]>[0], signal: AbortSignal) {
    await this.#ask({ kind: "leave", ...call }, signal);
  }

  async commit(call: Parameters<GroupCalls["commit"]>[0], signal: AbortSignal) {
    await this.#server.until(() => (this.isCut ? undefined : true), signal);
    const { group, member, generation } = call;
    const offsets = [...call.offsets].map(([partition, { offset }]) => {
      return { partition: partition as PartitionId, offset: offset as Offset, metadata: "" };
    });
    const stored = committedIn(this.#server);
    if (offsets.some(({ partition, offset }) => offset < (stored.get(partition) ?? 0)))
      throw new CairnError("cursor-mismatch", "refused");
    const by = { generation, member };
    const code = this.#server.leader.append({ kind: "commit", group, by, offsets });
    if (code !== null) throw new CairnError(code as CairnErrorCode, "refused");
  }

  async committed() {
    return new Map(
      [...committedIn(this.#server)].map(([id, offset]) => [id, { offset, note: "" }]),
    );
  }

  emitWarning(code: string): void {
    this.warnings.push(code);
  }

  /** Has read all records ahead. */
  open(onReady: () => void): GroupReader<ReadRecord> {
    const next = new Map<number, number>();
    return {
      add: ({ id, from }) => {
        next.set(id, from ?? 0);
        onReady();
      },
      remove: (id) => next.delete(id),
      close: () => next.clear(),
      poll: () => {
        const [id, from = 0] = [...next].find(([, offset]) => offset < RECORDS) ?? [];
        if (id === undefined) return null;
        if (this.isTrimmed) return { id, error: new CairnError("offset-out-of-range", "trimmed") };
        next.delete(id);
        next.set(id, from + 2);
        const value = new Uint8Array();
        return {
          id,
          records: [from, from + 1].map((offset) => ({ offset, timestampMs: 0, value })),
        };
      },
    };
  }
}

function committedIn({ leader }: Server): Map<number, number> {
  const [group] = leader.table.sorted();
  return new Map(group?.offsets.map(({ partition, offset }) => [partition, offset]));
}

const servers: Server[] = [];
const ends: AbortController[] = [];
afterEach(() => {
  for (const end of ends.splice(0)) end.abort();
  for (const server of servers.splice(0)) server.stop();
});

function start(): Server {
  const server = new Server();
  servers.push(server);
  return server;
}

/** A consumer that notes each record, and stops when its signal is aborted. */
function consumer(server: Server, options: ConsumeOptions = {}) {
  const end = new AbortController();
  ends.push(end);
  const calls = new Calls(server);
  const seen: string[] = [];
  const work = async (each?: (batch: GroupBatch) => Promise<void>) => {
    const iteration = consumeGroup(calls, server.time, "g", ["a"], {
      signal: end.signal,
      ...options,
    });
    for await (const batch of iteration) {
      for (const { offset } of batch.records) seen.push(`${batch.partition}/${offset}`);
      await each?.(batch);
    }
  };
  return { calls, end, seen, work };
}

const isFinished = (server: Server) => () => {
  const committed = committedIn(server);
  return [1, 2, 3, 4].every((id) => committed.get(id) === RECORDS) ? true : undefined;
};
const everything = [0, 1, 2, 3].flatMap((partition) =>
  Array.from({ length: RECORDS }, (_, offset) => `${partition}/${offset}`),
);

describe("a consumer", () => {
  test("gets every record of its topics, and commits what it has finished", async () => {
    const server = start();
    const one = consumer(server);
    const done = one.work();
    await server.until(isFinished(server));
    expect(one.seen.toSorted()).toEqual(everything.toSorted());
    one.end.abort();
    await expect(done).rejects.toMatchObject({ code: "cancelled" });
    await server.until(() => (server.leader.table.inUse().length === 0 ? true : undefined));
  });

  test("shares the partitions with another, and no record is processed twice", async () => {
    const server = start();
    const [one, other] = [consumer(server), consumer(server)];
    const pause = () => server.time.pause(40);
    void one.work(pause).catch(() => undefined);
    await server.until(() => (one.seen.length > 4 ? true : undefined));
    void other.work(pause).catch(() => undefined);
    await server.until(isFinished(server));
    expect(other.seen.length).toBeGreaterThan(0);
    expect([...one.seen, ...other.seen].toSorted()).toEqual(everything.toSorted());
  });

  test("that leaves the loop has not finished its last batch", async () => {
    const server = start();
    const one = consumer(server);
    const failing = one.work(async () => {
      if (one.seen.length > 6) throw new Error("the database is down");
    });
    await expect(failing).rejects.toThrow("the database is down");
    const [partition = "", offset = ""] = (one.seen.at(-2) ?? "").split("/");
    expect(committedIn(server).get(Number(partition) + 1) ?? 0).toBe(Number(offset));
    const other = consumer(server);
    void other.work().catch(() => undefined);
    await server.until(isFinished(server));
    expect(other.seen).toContain(one.seen.at(-1));
  });

  test("that is cut off loses its partitions, and returns as a new member", async () => {
    const server = start();
    const [one, other] = [consumer(server), consumer(server)];
    let lost: AbortSignal | null = null;
    const isBack = { calls: 0 };
    void one
      .work(async (batch) => {
        lost ??= batch.lost;
        if (isBack.calls++ === 0) one.calls.isCut = true;
        if (one.calls.isCut) await server.until(() => (one.calls.isCut ? undefined : true));
      })
      .catch(() => undefined);
    await server.until(() => (one.calls.isCut ? true : undefined));
    void other.work(() => server.time.pause(10)).catch(() => undefined);
    await server.until(isFinished(server));
    expect(new Set(other.seen).size).toBe(everything.length);
    expect(lost).toMatchObject({ aborted: true });
    one.calls.isCut = false;
    await server.until(() => {
      return server.leader.table.inUse()[0]?.generation.members.length === 2 ? true : undefined;
    });
  });

  test("whose batches take longer than the session timeout gets each one once", async () => {
    const server = start();
    const one = consumer(server, { sessionTimeoutMs: 1000 });
    const block = async () => {
      one.calls.isCut = true;
      await server.time.pause(1500);
      one.calls.isCut = false;
    };
    void one.work(block).catch(() => undefined);
    await server.until(isFinished(server));
    expect(one.seen.toSorted()).toEqual(everything.toSorted());
  });

  test("continues where the group was reset to while it was away", async () => {
    const server = start();
    const one = consumer(server, { sessionTimeoutMs: 1000 });
    let isAway = true;
    const block = async () => {
      if (!isAway) return;
      one.calls.isCut = true;
      await server.until(() => (server.leader.table.inUse().length === 0 ? true : undefined));
      const offsets = [1, 2, 3, 4].map((partition) => {
        return { partition: partition as PartitionId, offset: 8 as Offset, metadata: "" };
      });
      server.leader.append({ kind: "commit", group: "g", by: null, offsets });
      isAway = false;
      one.calls.isCut = false;
    };
    void one.work(block).catch(() => undefined);
    await server.until(isFinished(server));
    const again = everything.filter((each) => /\/(8|9|1.)$/.test(each));
    expect(one.seen.toSorted()).toEqual(["0/0", "0/1", ...again].toSorted());
  });

  test("that stops in a lost batch gets the batch again", async () => {
    const server = start();
    const one = consumer(server, { batchTimeoutMs: 1000 });
    const stall = async ({ lost }: GroupBatch) => {
      if (one.seen.length === 2) await server.until(() => lost.aborted || undefined);
    };
    void one.work(stall).catch(() => undefined);
    await server.until(isFinished(server));
    expect(one.seen.toSorted()).toEqual(["0/0", "0/1", ...everything].toSorted());
    expect(one.calls.warnings).toEqual(["CAIRN_PARTITIONS_LOST"]);
  });

  test("that has blocked the event loop for a session gets nothing that it had read ahead", async () => {
    const server = start();
    const one = consumer(server, { sessionTimeoutMs: 1000 });
    const block = async () => {
      one.calls.isCut = true;
      server.leader.pass(1500);
    };
    void one.work(block).catch(() => undefined);
    await server.time.pause(5000);
    expect(one.seen).toEqual(["0/0", "0/1"]);
  });

  test.each([undefined, "static"])("whose handler hangs owns nothing (%s)", async (instance) => {
    const server = start();
    const [one, other] = [consumer(server, { batchTimeoutMs: 1000, instance }), consumer(server)];
    void one.work(() => new Promise(() => undefined));
    void other.work().catch(() => undefined);
    await server.until(isFinished(server));
    expect(one.seen).toHaveLength(2);
    expect(other.seen.toSorted()).toEqual(everything.toSorted());
  });

  test("whose batch is slow keeps its partitions, with a warning, until another one waits", async () => {
    const server = start();
    const one = consumer(server, { rebalanceTimeoutMs: 1000 });
    void one.work(() => new Promise(() => undefined));
    await server.until(() => one.calls.warnings[3]);
    expect(new Set(one.calls.warnings)).toEqual(new Set(["CAIRN_GROUP_STALLED"]));
    const other = consumer(server);
    void other.work().catch(() => undefined);
    await server.until(isFinished(server));
    expect(other.seen.toSorted()).toEqual(everything.toSorted());
  });

  test("warns while it cannot join, and goes on once it can", async () => {
    const server = start();
    const one = consumer(server);
    one.calls.refusal = "overloaded";
    void one.work().catch(() => undefined);
    expect(await server.until(() => one.calls.warnings[0])).toBe("CAIRN_GROUP_STALLED");
    one.calls.refusal = null;
    await server.until(isFinished(server));
  });

  test("fails if the server refuses it", async () => {
    const one = consumer(start());
    one.calls.refusal = "permission-denied";
    await expect(one.work()).rejects.toMatchObject({ code: "permission-denied" });
  });

  test("that fails leaves its partitions to the others at once", async () => {
    const server = start();
    const one = consumer(server);
    one.calls.isTrimmed = true;
    await expect(one.work()).rejects.toMatchObject({ code: "offset-out-of-range" });
    await server.until(() => (server.leader.table.inUse().length === 0 ? true : undefined));
    expect(server.leader.now).toBeLessThan(10_000);
  });

  test("with the name of another process makes that one fail", async () => {
    const server = start();
    const [one, other] = [consumer(server, { instance: "w" }), consumer(server, { instance: "w" })];
    const first = one.work();
    await server.until(() => (one.seen.length > 0 ? true : undefined));
    void other.work().catch(() => undefined);
    await expect(first).rejects.toMatchObject({ code: "instance-replaced" });
  });
});

test("a worker stores its note although a delayed commit has passed the offset that it has read", async () => {
  const server = start();
  const calls = new Calls(server);
  const member = new GroupParticipant(calls, server.time, {
    group: "g",
    instance: null,
    topics: ["a"],
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 60_000,
    batchTimeoutMs: Infinity,
    isWorker: true,
  });
  const batch = await member.take(2, undefined);
  const { id } = batch.place;
  const offsets = [{ partition: id as PartitionId, offset: 1 as Offset, metadata: "" }];
  const by = { generation: 1, member: member.id.member };
  expect(server.leader.append({ kind: "commit", group: "g", by, offsets })).toBeNull();
  await batch.annotate("begun");
  expect(batch.lost.aborted).toBe(false);
  expect(committedIn(server).get(id)).toBe(1);
  await batch.commit(2);
  expect(committedIn(server).get(id)).toBe(2);
  await member.leave();
});
