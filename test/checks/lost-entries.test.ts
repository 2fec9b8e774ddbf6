// The checker of lost entries: it finds logs that are cut without need, nodes that vote while they
// recover, and nodes that end their recovery too early.
import { expect, test } from "vitest";
import type { DiskWatch } from "../../sim/checks/disk/disk-watch.ts";
import type { CommittedLog } from "../../sim/checks/raft/committed-log.ts";
import { LostEntries } from "../../sim/checks/raft/lost-entries.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import type { LogIndex, NodeId, Term } from "../../src/base/ids.ts";
import type { RaftMessage } from "../../src/raft/protocol.ts";

const N1 = "n1" as NodeId;
const N2 = "n2" as NodeId;

/** A node with entries 1 to 3 of term 1, all committed, that loses those from 2 on. */
class Stage {
  readonly found: string[] = [];
  isDamaged = true;
  loss: number | undefined = 5;
  terms: number[] = [1, 1, 1];
  /** The index of a checkpoint of term 1 behind lost files; 0: there is none. */
  covered = 0;
  isReadable = true;
  sequence = 5;
  readonly losses: LostEntries;

  constructor() {
    const committed = {
      at: (index: number) => (index <= 3 ? { term: 1 } : null),
      describe: (index: number) => `entry ${index}`,
    };
    const report = ({ property }: { property: string }) => void this.found.push(property);
    this.losses = new LostEntries(committed as unknown as CommittedLog, (_, term) => term, report);
  }

  noted(when: "noted" | "wentDown" = "noted"): this {
    const { loss, terms, isDamaged, sequence } = this;
    const disk = {
      noted: this.isReadable ? { hardState: { loss }, sequence, truncateFrom: 2 } : null,
      base: null,
      certainHeads: () => terms.map((term, n) => ({ index: n + 1, term })),
      keptTermAt: (index: number, termBefore?: (index: number, last: number) => number) =>
        terms[index - 1] ?? (index <= this.covered ? termBefore?.(index, 1) : null) ?? null,
    };
    const node = { name: N1, disk: { isDamaged } };
    this.losses[when](node as unknown as Computer, disk as unknown as DiskWatch);
    return this;
  }

  sent(message: Partial<RaftMessage>): this {
    this.losses.sent(N1, N2, message as RaftMessage);
    return this;
  }
}

test("a log that is cut after a loss on its disk has to recover what it had", () => {
  const { losses, found } = new Stage().noted();
  expect(found).toEqual([]);
  expect(losses.owedTermAt(N1, 3 as LogIndex)).toBe(1 as Term);
  expect(losses.owedTermAt(N2, 3 as LogIndex)).toBeNull();
});

test("a log that is cut although its disk is correct is found", () => {
  const stage = new Stage();
  stage.isDamaged = false;
  expect(stage.noted().found).toEqual(["loss-real"]);
});

test.each<[string, Partial<RaftMessage>]>([
  ["asks for votes", { kind: "vote-request" }],
  ["asks for pre-votes", { kind: "vote-request", preVote: true }],
  ["gives its vote", { kind: "vote-reply", granted: true }],
  ["does not name its loss", { kind: "append-reply" }],
  ["names another loss", { kind: "append-reply", loss: 4 }],
])("a node that recovers lost entries and %s is found", (_, message) => {
  expect(new Stage().noted().sent(message).found).toEqual(["mender-silent"]);
});

test("a node that recovers lost entries may refuse votes and report its loss, and is free again afterwards", () => {
  const stage = new Stage().noted();
  stage.sent({ kind: "vote-reply", granted: false }).sent({ kind: "append-reply", loss: 5 });
  stage.loss = undefined;
  stage.noted().sent({ kind: "vote-reply", granted: true }).sent({ kind: "append-reply" });
  expect(stage.found).toEqual([]);
});

test("a node that counts as recovered without a committed entry that it had is found", () => {
  const stage = new Stage().noted();
  stage.loss = undefined;
  stage.terms = [1, 1];
  expect(stage.noted().found).toEqual(["mended-whole"]);
});

test.each([
  ["all", 3, []],
  ["only some", 2, ["mended-whole"]],
])("a node recovers with a checkpoint for %s of its lost files (1409541)", (_, covered, found) => {
  const stage = new Stage().noted();
  Object.assign(stage, { loss: undefined, terms: [1], covered });
  expect(stage.noted().found).toEqual(found);
});

test.each([
  ["undid the record of its loss has not recovered", 4, []],
  ["kept the record of its recovery must have its entries", 6, ["mended-whole"]],
])("a node whose crash %s", (_, sequence, found) => {
  const stage = new Stage().noted();
  Object.assign(stage, { loss: undefined, sequence, terms: [1] });
  expect(stage.noted("wentDown").noted().found).toEqual(found);
});

test("a node without a readable hard state does not count as recovered", () => {
  const stage = new Stage().noted();
  stage.isReadable = false;
  stage.terms = [];
  expect(stage.noted().found).toEqual([]);
  expect(stage.losses.owedTermAt(N1, 3 as LogIndex)).toBe(1 as Term);
});

test("a record of a loss that returns after a crash is not another loss", () => {
  const stage = new Stage().noted();
  stage.loss = undefined;
  stage.noted();
  stage.loss = 5;
  stage.isDamaged = false;
  expect(stage.noted().found).toEqual([]);
});

test("a log that lost the record of its loss has to recover once it records it again", () => {
  const stage = new Stage().noted();
  stage.loss = undefined;
  stage.noted();
  stage.loss = 5;
  expect(stage.noted().losses.owedTermAt(N1, 3 as LogIndex)).toBe(1 as Term);
});

test("a disk whose files an operator removed owes what was trimmed before, too (2000352)", () => {
  const { losses } = new Stage();
  const base = { index: 7, term: 2 };
  const certainHeads = () => [{ index: 8, term: 2 }];
  losses.tampered(N1, { base, certainHeads } as unknown as DiskWatch);
  const termBefore = (index: number) => (index < 5 ? 1 : 2) as Term;
  const owed = [4, 7, 8, 9].map((index) => losses.owedTermAt(N1, index as LogIndex, termBefore));
  expect(owed).toEqual([1, 2, 2, null]);
});

test("a node owes the entries of a store whose name its disk has lost, and no others", () => {
  const store = "00000000000000000008.store";
  const owedWith = (files: string[]) => {
    const { losses } = new Stage();
    const disk = { hasLied: true, files, writtenImage: () => new Map([[store, null]]) };
    const watch = { noted: null, base: null, certainHeads: () => [{ index: 8, term: 2 }] };
    losses.wentDown({ name: N1, disk } as unknown as Computer, watch as unknown as DiskWatch);
    return losses.owedTermAt(N1, 8 as LogIndex);
  };
  expect([owedWith([]), owedWith([store])]).toEqual([2, null]);
});
