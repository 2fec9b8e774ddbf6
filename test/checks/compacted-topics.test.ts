// Entries that peers send outside of Raft, which may be compacted already.

import { expect, test } from "vitest";
import { copiesIn } from "../../sim/checks/compacted-topics.ts";
import { concat, freeze } from "../../src/base/bytes.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { encodeFrame, type FrameMessage } from "../../src/node/frame-wire.ts";
import { RouteBytes } from "../../src/node/wire-head.ts";
import { entry } from "./cluster.ts";
import { frameOf } from "./frames.ts";

test("The frame that repairs a corrupt entry counts as received", () => {
  const route = new RouteBytes({
    clusterId: "0".repeat(32),
    from: "n1" as NodeId,
    to: "n2" as NodeId,
  });
  const indexesIn = (message: FrameMessage) =>
    copiesIn(freeze(concat(encodeFrame(route, message))), 65_536).map(({ index }) => index);
  const sent = entry(7, 3);
  const { index, term } = sent;
  expect(indexesIn({ kind: "frame-reply", index, term, frame: freeze(frameOf(sent)) })).toEqual([
    7,
  ]);
  expect(indexesIn({ kind: "frame-reply", index, term, frame: "later" })).toEqual([]);
  expect(indexesIn({ kind: "frame-request", index, term })).toEqual([]);
});
