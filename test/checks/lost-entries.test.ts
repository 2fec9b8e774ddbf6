// The checker of lost entries: it finds logs that are cut without need, nodes that vote while they
// recover, and nodes that end their recovery too early.

import { expect, test } from "vitest";
import type { DiskWatch } from "../../sim/checks/disk/disk-watch.ts";
import type { CommittedLog } from "../../sim/checks/raft/committed-log.ts";
import { LostEntries } from "../../sim/checks/raft/lost-entries.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";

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

test("a node that counts as recovered without a committed entry that it had is found", () => {
  const stage = new Stage().noted();
  stage.loss = undefined;
  stage.terms = [1, 1];
  expect(stage.noted().found).toEqual(["mended-whole"]);
});
