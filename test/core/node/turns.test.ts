// For which results of the disk a node takes a turn: for the last of several operations on one
// file, and for any failure at once. Clock and disk are the simulator's.

import { expect, test } from "vitest";

import type { DiskOperation, DiskResult } from "../../../src/core/base/disk.ts";
import type { OpId } from "../../../src/core/base/ids.ts";
import type { NodeEvent } from "../../../src/core/node/protocol.ts";
import type { Disk, DiskInbox } from "../../../src/core/ports/disk.ts";
import { runAlone } from "./lone-node.ts";

/** What a node is told of an operation; null for a completion that never comes. */
type AnswerOf = (operation: DiskOperation, result: DiskResult) => DiskResult | null;

/** A disk in front of another: notes what was asked of it, and may refuse instead. */
class Between implements Disk, DiskInbox {
  readonly operations = new Map<OpId, DiskOperation>();
  readonly #disk: Disk;
  readonly #answer: AnswerOf;
  #inbox: DiskInbox | null = null;

  constructor(disk: Disk, answer: AnswerOf) {
    this.#disk = disk;
    this.#answer = answer;
    disk.attach(this);
  }

  attach(inbox: DiskInbox): void {
    this.#inbox = inbox;
  }

  submit(operation: DiskOperation): void {
    this.operations.set(operation.opId, operation);
    this.#disk.submit(operation);
  }

  diskDone(opId: OpId, result: DiskResult): void {
    const reported = this.#answer(this.operations.get(opId) as DiskOperation, result);
    if (reported !== null) this.#inbox?.diskDone(opId, reported);
  }
}

/** A node alone, for one second: it elects itself. Says what each turn heard of the disk. */
function run(answer: AnswerOf) {
  const turns: (readonly NodeEvent[])[] = [];
  const disks: Between[] = [];
  const { host, notices } = runAlone({
    wrap: (disk) => {
      disks.push(new Between(disk, answer));
      return disks[0] as Between;
    },
    recorder: {
      turnBegins: (_, events) => turns.push(events.slice()),
      turnEnds: () => undefined,
    },
  });
  const received = turns.map((events) =>
    events.flatMap((event) =>
      event.kind === "disk-done" ? disks[0]?.operations.get(event.opId) : [],
    ),
  );
  return { host, notices, received };
}

test("a write takes no turn of its own: its result comes with its sync", () => {
  const { host, received } = run((_, result) => result);
  expect(host.raft()?.role).toBe("leader");
  const kinds = received.map((some) => some.map((operation) => operation?.kind));
  expect(kinds.filter((some) => some.includes("write-at")).length).toBeGreaterThan(3);
  const followed = ["create", "write-at"];
  const inVain = kinds.filter(
    (some) => some.length > 0 && some.every((k) => followed.includes(`${k}`)),
  );
  expect(inVain).toEqual([]);
});

test("a write that fails is reported at once, even if its sync never completes", () => {
  let hasFailed = false;
  const { notices } = run((operation, result) => {
    if (hasFailed) return null;
    hasFailed = operation.kind === "write-at" && operation.file.endsWith(".store");
    return hasFailed ? { kind: "failed", code: "EIO", message: "refused" } : result;
  });
  expect(hasFailed).toBe(true);
  expect(notices.map(({ what }) => what)).toContain("log-refused");
});
