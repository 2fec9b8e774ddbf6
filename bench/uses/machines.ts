// A replicated machine on an embedded node, and bare Raft.

import assert from "node:assert/strict";
import { closeSync, fdatasyncSync, openSync, writeSync } from "node:fs";
import { setImmediate as nextTurn } from "node:timers/promises";
import { deserialize, serialize } from "node:v8";
import { crc32 } from "node:zlib";
import type { RaftMember } from "../../src/exports/raft.ts";
import { freeAddresses } from "../kafka/brokers.ts";
import { type Bed, perCall, perRecord, type Use, type Uses } from "./bed.ts";
import { type Load, measure } from "./costs.ts";

interface Order {
  readonly id: string;
  readonly customer: string;
}

const AT_ONCE = 1000;
const VOTERS = ["a", "b", "c"];
/** A member keeps its log in memory, and compacts it after this many commands. */
const COMPACTED_AFTER = 2000;

/** Keeps each customer's last order. */
class LastOrders {
  orders = new Map<string, Order>();

  apply(order: Order): number {
    return this.orders.set(order.customer, order).size;
  }

  snapshot(): Uint8Array {
    return Buffer.from(JSON.stringify([...this.orders]));
  }

  restore(snapshot: Buffer): void {
    this.orders = new Map(JSON.parse(snapshot.toString()));
  }
}

function pickOrder(bed: Bed, nth: number): Order {
  const orders = bed.once("orders", () =>
    bed.messages(AT_ONCE, 0).map(({ value }): Order => JSON.parse(value)),
  );
  return orders[nth % orders.length] as Order;
}

function planLoad(bed: Bed, atOnce: number): Load {
  return { calls: atOnce === 1 ? bed.scaled(3000) : bed.count / 2, atOnce };
}

function startMachine(bed: Bed) {
  return bed.once("machine", async () => {
    const [{ commands, createNode }, [address = ""]] = [
      await bed.load("node"),
      await freeAddresses(1),
    ];
    const member = { name: "n1", dataDir: bed.newPath(), address, peers: { n1: address } };
    const node = await createNode({ ...member, machine: commands(new LastOrders()) });
    bed.atEnd(() => node.stop());
    await node.submit(pickOrder(bed, 0));
    return node;
  });
}

function submitting(atOnce: number, hasIds = false): Use["measure"] {
  return async (bed) => {
    const [node, prefix] = [await startMachine(bed), bed.newName()];
    return measure([], planLoad(bed, atOnce), (nth) =>
      node.submit(pickOrder(bed, nth), hasIds ? { id: `${prefix}-${nth}` } : {}),
    );
  };
}

/** Appends the commands of each turn to a file, fsyncs it, and applies them. */
function journaling(atOnce: number): Use["measure"] {
  return (bed) => {
    const [file, machine] = [openSync(bed.newPath(), "w"), new LastOrders()];
    const lines: string[] = [];
    let flushed: Promise<void> | null = null;
    const flush = (): void => {
      flushed = null;
      writeSync(file, lines.splice(0).join("\n"));
      fdatasyncSync(file);
    };
    return measure([], planLoad(bed, atOnce), async (nth) => {
      const line = JSON.stringify(pickOrder(bed, nth));
      lines.push(line);
      flushed ??= nextTurn().then(flush);
      await flushed;
      return machine.apply(JSON.parse(line));
    }).finally(() => closeSync(file));
  };
}

function querying(atOnce: number, isFloor: boolean): Use["measure"] {
  return async (bed) => {
    const node = await startMachine(bed);
    const { customer } = pickOrder(bed, 0);
    const query = ({ orders }: LastOrders) => orders.get(customer)?.id;
    const load = { calls: bed.scaled(atOnce === 1 ? 20_000 : 300_000), atOnce };
    return measure([], load, async () =>
      assert(isFloor ? query(await nextTurn(node.machine.state)) : await node.read(query)),
    );
  };
}

/** Three members in this process, whose writes and messages take no time. */
class MemoryCluster {
  readonly #members: ReadonlyMap<string, RaftMember<true>>;
  #nowMs = 0;
  #leader: RaftMember<true> | undefined;
  #committed = 0;
  #compacted = 0;

  constructor(Member: typeof RaftMember) {
    this.#members = new Map(
      VOTERS.map((id) => [id, Member.bootstrap<true>({ id, voters: VOTERS }, 0)]),
    );
    while (this.#leader === undefined) {
      this.#pass(10);
      this.#leader = this.#members.values().find((each) => each.status().role === "leader");
    }
  }

  commit(bodies: readonly Uint8Array[]): void {
    const end = this.#committed + bodies.length;
    for (const body of bodies) this.#leader?.propose(this.#nowMs, body, true);
    this.#pass(0.1);
    assert.equal(this.#committed, end);
    if (end - this.#compacted < COMPACTED_AFTER) return;
    this.#compacted = end;
    for (const member of this.#members.values()) member.compact(this.#nowMs, Uint8Array.of(0));
  }

  #pass(ms: number): void {
    this.#nowMs += ms;
    const members = [...this.#members.values()];
    for (const member of members) if (member.deadlineMs <= this.#nowMs) member.tick(this.#nowMs);
    while (members.some((member) => this.#carryOut(member)));
  }

  /** Returns false if the member had nothing ready. */
  #carryOut(member: RaftMember<true>): boolean {
    const ready = member.takeReady();
    if (ready === null) return false;
    if (ready.write !== null) member.persisted(this.#nowMs, ready.write.id);
    for (const { to, bytes } of ready.messages) this.#members.get(to)?.receive(this.#nowMs, bytes);
    for (const { caller } of ready.commands) if (caller) this.#committed++;
    return true;
  }
}

/** Encodes, checksums and decodes what three members must write and send for these commands. */
function copyAmongThree(bodies: readonly Uint8Array[]): void {
  const seal = (value: object): Buffer => {
    const bytes = serialize(value);
    crc32(bytes);
    return bytes;
  };
  const send = (message: object): object => {
    const bytes = seal(message);
    crc32(bytes);
    return deserialize(bytes);
  };
  const append = { term: 1, entries: bodies.map((body, index) => ({ term: 1, index, body })) };
  seal(append);
  for (let follower = 1; follower < VOTERS.length; follower++) {
    seal(send(append));
    send({ term: 1, index: bodies.length });
  }
}

function proposing(records: number, isFloor: boolean): Use["measure"] {
  return async (bed) => {
    const cluster = new MemoryCluster((await bed.load("raft")).RaftMember);
    const bodies = bed.messages(records, 0).map(({ value }) => Buffer.from(value));
    const calls = records === 1 ? bed.scaled(10_000) : bed.count / 3 / records;
    return measure([], { calls, records }, async () =>
      isFloor ? copyAmongThree(bodies) : cluster.commit(bodies),
    );
  };
}

export const MACHINE_USES: Uses = {
  fsync: perCall(null, journaling(1)),
  submit: perCall("fsync", submitting(1)),
  "submit-id": perCall("fsync", submitting(1, true)),
  "fsync-1000": perCall(null, journaling(AT_ONCE)),
  "submit-1000": perCall("fsync-1000", submitting(AT_ONCE)),
  "submit-id-1000": perCall("fsync-1000", submitting(AT_ONCE, true)),
  turn: perCall(null, querying(1, true)),
  "machine-read": perCall("turn", querying(1, false)),
  "turn-1000": perCall(null, querying(AT_ONCE, true)),
  "machine-read-1000": perCall("turn-1000", querying(AT_ONCE, false)),
  copies: perCall(null, proposing(1, true)),
  "raft-member": perCall("copies", proposing(1, false)),
  "copies-100": perRecord(null, proposing(100, true)),
  "raft-member-100": perRecord("copies-100", proposing(100, false)),
};
