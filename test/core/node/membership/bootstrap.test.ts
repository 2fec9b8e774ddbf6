// When a cluster is founded, by which node, and with which members.

import { describe, expect, test } from "vitest";
import type { NodeId } from "../../../../src/core/base/ids.ts";
import { memberId } from "../../../../src/core/entries/cluster-members.ts";
import { decodeFrame } from "../../../../src/core/log/format/frame.ts";
import type { Greeting } from "../../../../src/core/node/links/links.ts";
import { bootstrapMembership, founderOf } from "../../../../src/core/node/membership/bootstrap.ts";
import type { NodeHost } from "../../../../src/core/node/ports.ts";
import type { BackupFinding } from "../../../../src/core/node/protocol.ts";
import { BOOTSTRAP_TERM, bootstrapEntries } from "../../../../src/core/node/replica/first-entry.ts";
import { runAlone } from "../lone-node.ts";

const instance = (digit: string) => digit.repeat(32);
const list = (...names: string[]) =>
  names.map((name) => ({ id: name as NodeId, address: `${name}:1` }));
const a = memberId("a" as NodeId, instance("1"));
const b = memberId("b" as NodeId, instance("2"));
const c = memberId("c" as NodeId, instance("3"));
const greeting = (member: Greeting["member"], awaits = true): Greeting => {
  return { member, address: "somewhere:1", awaits };
};

describe("the lowest of a list", () => {
  const founders = list("c", "a", "b");

  test("founds once all others have said on their links that they wait for it", () => {
    const membership = bootstrapMembership(a, founders, [greeting(c), greeting(b)]);
    expect(membership?.voters).toEqual([a, b, c]);
    expect(membership?.members).toContainEqual({ id: b, address: "b:1" });
  });

  test("counts a member once that is listed with two addresses", () => {
    const twice = [...founders, { id: "b" as NodeId, address: "b:2" }];
    expect(bootstrapMembership(a, twice, [greeting(c), greeting(b)])?.voters).toEqual([a, b, c]);
  });

  const short: [string, Greeting[]][] = [
    ["nobody has greeted", []],
    ["one has not greeted", [greeting(b)]],
    ["one has data, or waits for somebody else", [greeting(b), greeting(c, false)]],
    [
      "one goes by two instances",
      [greeting(b), greeting(c), greeting(memberId("c" as NodeId, instance("4")))],
    ],
    [
      "only strangers have greeted",
      [greeting(memberId("x" as NodeId, instance("5"))), greeting(b)],
    ],
  ];
  test.each(short)("waits while %s", (_, greetings) => {
    expect(bootstrapMembership(a, founders, greetings)).toBeNull();
  });

  test("founds a cluster of its own if it is alone on the list", () => {
    expect(bootstrapMembership(a, list("a"), [])?.voters).toEqual([a]);
  });
});

test("only the lowest name founds, whichever nodes wait", () => {
  expect(bootstrapMembership(b, list("a", "b"), [greeting(a)])).toBeNull();
});

test("a joiner has an empty list and founds nothing", () => {
  expect(founderOf([])).toBeNull();
  expect(bootstrapMembership(a, [], [greeting(b)])).toBeNull();
});

test("the founding entry is the first, of the first term, and has the membership", () => {
  const membership = bootstrapMembership(a, list("a", "b"), [greeting(b)]);
  if (membership === null) throw new Error("not founded");
  const [entry, ...others] = bootstrapEntries(membership, 0);
  expect(others).toEqual([]);
  if (entry === undefined) throw new Error("no entry");
  expect(entry).toMatchObject({ index: 1, term: BOOTSTRAP_TERM, prevTerm: 0, offset: 0 });
  const decoded = decodeFrame(entry.frame, 0, { bodyBytesMax: 1000 });
  if (decoded.kind !== "entry") throw new Error(decoded.kind);
  expect(decoded.entry.control).toEqual({ kind: "membership", membership });
  expect(bootstrapEntries(membership, 4)[0]?.frame).toEqual(entry.frame);
});

describe("a node alone that knows of backups", () => {
  const backup: BackupFinding = {
    kind: "backup",
    founding: instance("f"),
    place: "s3://backups/a",
    lastIndex: null,
  };
  const said = (before: (host: NodeHost) => void, micros: number) => {
    const { notices } = runAlone({ before, micros });
    return notices.filter(({ what }) => what.includes("found"));
  };

  test("founds no other cluster, and says so when none has admitted it for a while", () => {
    const before = (host: NodeHost) => host.discovered(backup);
    expect(said(() => undefined, 1_000_000)).toMatchObject([{ what: "cluster-founded" }]);
    expect(said(before, 9_000_000)).toEqual([]);
    expect(said(before, 60_000_000)).toMatchObject([
      { level: "error", what: "not-founding", facts: { cluster: backup.founding } },
    ]);
  });
});
