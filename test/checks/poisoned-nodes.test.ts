// Nodes with a failed disk must stop answering, and nodes must read their messages before time
// passes. Each violation is found, and cases that only look like one are accepted.

import { beforeEach, describe, expect, it } from "vitest";
import { MessagesBeforeTimeouts } from "../../sim/checks/messages-before-timeouts.ts";
import { PoisonedNodes } from "../../sim/checks/poisoned-nodes.ts";
import type { Finding } from "../../sim/checks/violation.ts";
import type { Computer } from "../../sim/observe/observer.ts";
import type { DiskOperation, DiskResult } from "../../src/base/disk.ts";
import type { Instant, Offset, RequestId, Term } from "../../src/base/ids.ts";
import { appendReply, appendRequest, N1, N2, N3, status, voteRequest } from "./cluster.ts";

let findings: Finding[];
const report = (finding: Finding) => void findings.push(finding);
beforeEach(() => {
  findings = [];
});

const SYNC = { kind: "sync", file: "a.store" } as DiskOperation;
const READ = { kind: "read-at", file: "a.store" } as DiskOperation;
const REFUSED = { kind: "failed", code: "EIO", message: "" } as DiskResult;

describe("a node whose disk refused a change", () => {
  let state: string;
  let silence: PoisonedNodes;
  const node = { name: N1, life: 1, host: { status: () => ({ state }) } } as unknown as Computer;
  const turns = (count: number) => {
    for (let left = count; left > 0; left--) silence.afterTurn(node);
  };

  beforeEach(() => {
    state = "serving";
    silence = new PoisonedNodes(report);
    silence.completed(node, SYNC, REFUSED);
  });

  it("may leave peers and clients without an answer once it has stopped", () => {
    state = "poisoned";
    turns(1);
    silence.sent(node, N2, appendReply(3, 7));
    const answer = { requestId: 1 as RequestId, endOffset: 4 as Offset };
    silence.answered(node, { kind: "tail", ...answer });
    expect(findings.map(({ property, facts }) => [property, facts[1]])).toEqual([
      ["poison-silent", "it sends n2 an append-reply of term 3"],
      ["poison-silent", "it says that the log ends at 4"],
    ]);
  });

  it("is found when it still serves long after", () => {
    turns(63);
    expect(findings).toEqual([]);
    turns(1);
    expect(findings[0]?.facts).toEqual([
      "its disk refused the operation sync",
      "n1 still serves 64 turns later",
    ]);
  });

  describe("because it is full", () => {
    const of = (kind: string, file: string) => ({ kind, file }) as DiskOperation;
    const refused = (code: string) => ({ kind: "failed", code, message: "" }) as DiskResult;

    beforeEach(() => {
      silence = new PoisonedNodes(report);
      silence.completed(node, of("create", "b.store"), refused("ENOSPC"));
    });

    it("may use the file again that could not be created", () => {
      silence.completed(node, of("write-at", "b.store"), refused("ENOENT"));
      silence.completed(node, of("sync", "b.store"), refused("ENOENT"));
      turns(64);
      expect(findings).toEqual([]);
    });

    it("may continue without a reserve", () => {
      silence = new PoisonedNodes(report);
      silence.completed(node, of("unlink", "reserve"), refused("ENOENT"));
      turns(64);
      expect(findings).toEqual([]);
    });

    it("must stop if another file is missing, or the same one later or after a restart", () => {
      silence.completed(node, of("write-at", "c.store"), refused("ENOENT"));
      turns(64);
      expect(findings.map(({ facts }) => facts[0])).toEqual([
        "its disk refused the operation write-at",
      ]);
      silence = new PoisonedNodes(report);
      silence.completed(node, of("create", "b.store"), refused("ENOSPC"));
      silence.completed(node, of("create", "b.store"), { kind: "done" });
      silence.completed(node, of("sync", "b.store"), refused("ENOENT"));
      turns(64);
      expect(findings.at(-1)?.facts[0]).toBe("its disk refused the operation sync");
      silence = new PoisonedNodes(report);
      silence.completed(
        { ...node, life: 0 } as Computer,
        of("create", "b.store"),
        refused("ENOSPC"),
      );
      silence.completed(node, of("unlink", "b.store"), refused("ENOENT"));
      turns(64);
      expect(findings.at(-1)?.facts[0]).toBe("its disk refused the operation unlink");
    });
  });

  it("may continue after a restart, and after a failed read", () => {
    state = "poisoned";
    turns(1);
    silence.sent({ ...node, life: 2 } as Computer, N2, appendReply(3, 7));
    silence = new PoisonedNodes(report);
    silence.completed(node, READ, REFUSED);
    turns(1);
    silence.sent(node, N2, appendReply(3, 7));
    expect(findings).toEqual([]);
  });
});

describe("a follower", () => {
  const settled = { term: 3 as Term, votedFor: null };
  const node = { name: N2, raft: status(N2, { term: 3, leader: N1 }) } as unknown as Computer;
  const at = (ms: number) => (ms * 1000) as Instant;

  /** Has its leader's append in the mailbox, and asks for pre-votes so much later. */
  function asks(
    afterMs: number,
    prepare: (checker: MessagesBeforeTimeouts) => void = () => undefined,
  ): void {
    const checker = new MessagesBeforeTimeouts(
      { electionTimeoutMinMs: 200, lostLeaderDivisor: 1 },
      report,
    );
    checker.afterTurn(node, settled);
    checker.taken(node, N1, appendRequest(3, [0, 0], []), at(10));
    prepare(checker);
    checker.sent(node, { ...voteRequest(4), preVote: true }, at(10 + afterMs));
  }

  it("is found when it becomes a candidate although its leader's append is in its mailbox", () => {
    asks(99);
    expect(findings[0]).toMatchObject({ property: "mail-before-time", node: N2 });
  });

  it("may become a candidate after a long time without a leader's message", () => {
    asks(100);
    expect(findings).toEqual([]);
  });

  it("may send what it held back until its hard state was durable", () => {
    asks(50, (checker) => checker.afterTurn(node, { ...settled, term: 2 as Term }));
    expect(findings).toEqual([]);
  });

  it("has received nothing since its restart", () => {
    asks(50, (checker) => checker.wentDown(N2));
    expect(findings).toEqual([]);
  });

  it("has not read an append whose link it has refused", () => {
    asks(50, (checker) => checker.linkRefused(N2, N1));
    expect(findings).toEqual([]);
    asks(50, (checker) => checker.linkRefused(N2, N3));
    expect(findings[0]).toMatchObject({ property: "mail-before-time", node: N2 });
  });

  describe("after an invalid frame, which may have closed the link", () => {
    const asksBehindOne = (controlFramesWaiting: number) => {
      const mail = () => ({ "peer-control": controlFramesWaiting, "peer-bulk": 0 });
      const busy = { ...node, host: { mail } } as unknown as Computer;
      const checker = new MessagesBeforeTimeouts(
        { electionTimeoutMinMs: 200, lostLeaderDivisor: 1 },
        report,
      );
      checker.afterTurn(busy, settled);
      checker.taken(busy, N1, null, at(9));
      checker.afterTurn(busy, settled);
      checker.taken(busy, N1, appendRequest(3, [0, 0], []), at(10));
      checker.sent(busy, { ...voteRequest(4), preVote: true }, at(60));
    };

    it("may not have received the append", () => {
      asksBehindOne(1);
      expect(findings).toEqual([]);
    });

    it("has received it if the frame was already read", () => {
      asksBehindOne(0);
      expect(findings[0]).toMatchObject({ property: "mail-before-time", node: N2 });
    });
  });
});
