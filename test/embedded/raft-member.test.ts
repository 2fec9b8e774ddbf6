// What `cairnlog/raft` refuses, and its codecs. examples/raft runs it under faults.

import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  commandDraft,
  decodeEntry,
  decodeHardState,
  decodeMessage,
  decodeSnapshot,
  encodeEntry,
  encodeHardState,
  encodeMessage,
  encodeSnapshot,
  MemoryStorage,
  RaftMember,
  RaftNode,
} from "../../src/exports/raft.ts";

/** Members on a perfect network, with the writes of each. */
function clusterOf(...members: RaftMember<string>[]) {
  const writes = new Map(members.map(({ id }) => [id, [] as Uint8Array[]]));
  const said: string[] = [];
  let nowMs = 0;
  const work = (member: RaftMember<string>) => {
    for (let ready = member.takeReady(); ready !== null; ready = member.takeReady()) {
      const { write, messages, commands, answers } = ready;
      if (write?.replacesFile) writes.set(member.id, []);
      if (write) writes.get(member.id)?.push(write.bytes);
      if (write) member.persisted(nowMs, write.id);
      for (const { to, bytes } of messages) {
        const why = members.find(({ id }) => id === to)?.receive(nowMs, bytes);
        if (why) said.push(why);
      }
      for (const { body } of commands) said.push(`${member.id} applies ${body}`);
      for (const { caller, kind } of answers) said.push(`${caller} is ${kind}`);
    }
  };
  const run = (ms: number) => {
    for (const endMs = nowMs + ms; nowMs < endMs; nowMs += 10)
      for (const member of members) {
        member.tick(nowMs);
        work(member);
      }
  };
  return { writes, said, run };
}

function loneLog() {
  const member = RaftMember.bootstrap<string>({ id: "a", voters: ["a"] }, 0);
  const { writes, run } = clusterOf(member);
  for (const byte of [1, 2, 3]) {
    run(20);
    member.propose(0, Uint8Array.of(byte), "");
  }
  run(20);
  return writes.get("a") as Uint8Array[];
}

function appliedAfterRestart(file: Uint8Array) {
  const { said, run } = clusterOf(RaftMember.restart({ id: "a" }, file, 0));
  run(20);
  return said.map((line) => line.at(-1)).join();
}

test("a restart drops only a torn last write, and refuses any other damage", () => {
  const writes = loneLog();
  const file = Buffer.concat(writes);
  const lastAt = file.length - (writes.at(-1) as Uint8Array).length;
  expect(appliedAfterRestart(file)).toBe("1,2,3");
  for (let at = lastAt; at < file.length; at += 7) {
    expect(appliedAfterRestart(file.subarray(0, at))).toBe("1,2");
    expect(appliedAfterRestart(Buffer.from(file).fill(0xff, at))).toBe("1,2");
  }
  for (let at = 0; at < lastAt; at++) {
    const damaged = file.map((byte, nth) => (nth === at ? byte ^ 1 : byte));
    expect(() => RaftMember.restart({ id: "a" }, damaged, 0)).toThrow("damaged at byte");
  }
  expect(() => RaftMember.restart({ id: "b" }, file, 0)).toThrow("that of a, not of b");
  expect(() => RaftMember.restart({ id: "a" }, [file] as never, 0)).toThrow("one Uint8Array");
  expect(() => RaftMember.restart({ id: "a" }, new Uint8Array(), 0)).toThrow("empty");
});

test("members that were bootstrapped with different lists do not mix their logs", () => {
  const [a, b] = [["a"], ["a", "b"]].map((voters) =>
    RaftMember.bootstrap<string>({ id: voters.at(-1) as string, voters }, 0),
  ) as [RaftMember<string>, RaftMember<string>];
  const { said, run } = clusterOf(a, b);
  run(1000);
  a.changeMembers(0, { voters: ["a"], learners: ["b"] }, "change");
  run(1000);
  expect(said).toContain("a was bootstrapped with other voters");
  expect(b.status().lastIndex).toBe(1);
});

test("members that join never elect each other, and follow once they are added", () => {
  const a = RaftMember.bootstrap<string>({ id: "a", voters: ["a"] }, 0);
  const later = ["b", "c"].map((id) => RaftMember.join<string>({ id }, 0));
  const { said, run } = clusterOf(a, ...later);
  run(5000);
  expect(later.map((member) => member.status().term)).toEqual([0, 0]);
  later[0]?.read(5000, "an early read");
  a.propose(5000, Uint8Array.of(7), "");
  run(4000);
  a.changeMembers(0, { voters: ["a"], learners: ["b", "c"] }, "adding");
  run(500);
  a.changeMembers(0, { voters: ["a", "b", "c"] }, "promoting");
  run(500);
  expect(said.toSorted()).toEqual([
    "a applies 7",
    "adding is done",
    "an early read is refused",
    "b applies 7",
    "c applies 7",
    "promoting is done",
  ]);
});

test.each([
  [{ id: "a", voters: ["b"] }, "a later member joins"],
  [{ id: "a", voters: ["a", "a"] }, "listed twice"],
  [{ id: "", voters: [""] }, "0 bytes"],
  [{ id: "a", voters: ["a"], electionTimeoutMs: 0.3 }, "10 or more"],
  [{ id: "a", voters: ["a"], electionTimeout: 300 }, 'no option "electionTimeout"'],
])("bootstrap refuses %j", (options, why) => {
  expect(() => RaftMember.bootstrap(options, 0)).toThrow(why);
});

function loneLeader() {
  const [raft, storage] = [
    new RaftNode({ id: "a", voters: ["a"] }, 0 as never),
    new MemoryStorage(["a"]),
  ];
  const step = (event: object) => {
    raft.step(0 as never, event as never);
    for (let output = raft.takeOutput(); output !== null; output = raft.takeOutput()) {
      if (output.write === null) continue;
      storage.write(output.write);
      raft.step(0 as never, { kind: "persisted", writeId: output.write.writeId });
    }
  };
  step({ kind: "deadline" });
  return { storage, propose: (draft: object) => step({ kind: "proposed", proposalId: 1, draft }) };
}

test("each draft is refused, or gives an entry that a peer reads back", () => {
  const odd = fc.constantFrom(-1, 0, 1, 2, 0.5, 2 ** 53, Number.NaN, "membership", "noop", null);
  const field = fc.constantFrom(
    ...Object.keys(commandDraft(new Uint8Array())),
    "control",
    "partition",
  );
  const property = fc.property(fc.uint8Array(), field, odd, (body, name, value) => {
    const { storage, propose } = loneLeader();
    try {
      propose({ ...commandDraft(body, 1.5), [name]: value });
    } catch (error) {
      expect(`${error}`).toMatch(/^TypeError: the draft is invalid/);
    }
    // The same draft twice, as after the verdict "unknown".
    const draft = commandDraft(body, 1.5);
    for (const _ of [1, 2]) propose(draft);
    for (const entry of storage.entriesBetween(0, Infinity))
      expect(decodeEntry(encodeEntry(entry))).toEqual(entry);
  });
  return fc.assert(property, { numRuns: 500 });
});

test("a snapshot has the first voters, although no entry names them", () => {
  const { storage, propose } = loneLeader();
  propose(commandDraft(Uint8Array.of(1)));
  expect(storage.compact(2, Uint8Array.of(9)).membership.voters).toEqual(["a"]);
  expect(() => new MemoryStorage(undefined as never)).toThrow("first voters");
});

test("the codecs give back what they took, and nothing for a flipped bit", () => {
  const member = RaftMember.bootstrap({ id: "a", voters: ["a", "b"] }, 0);
  const { storage, propose } = loneLeader();
  propose(commandDraft(Uint8Array.of(1)));
  const entries = storage.entriesBetween(0, 2);
  const { membership } = member.status();
  const snapshot = { ...storage.compact(2, Uint8Array.of(9)), membership };
  const route = { clusterId: "ab".repeat(16), from: "a", to: "b" };
  const log = { term: 1, prevIndex: 0, prevTerm: 0, commitIndex: 0, round: 1, entries };
  for (const [encode, decode, value] of [
    [encodeEntry, decodeEntry, entries[1]],
    [encodeHardState, decodeHardState, storage.hardState],
    [encodeSnapshot, decodeSnapshot, snapshot],
    [encodeMessage, decodeMessage, { ...route, message: { kind: "append-request", ...log } }],
    [
      encodeMessage,
      decodeMessage,
      { ...route, message: { kind: "snapshot", term: 1, round: 2, snapshot } },
    ],
  ] as const) {
    const bytes = encode(value as never);
    expect(decode(bytes)).toEqual(value);
    for (const at of bytes.keys()) {
      expect(decode(bytes.map((byte, nth) => (nth === at ? byte ^ 4 : byte)))).toBeNull();
      expect(decode(bytes.subarray(0, at))).toBeNull();
    }
  }
});
