// The download of a snapshot's frames may end after the log has caught up by entries. It then offers
// the snapshot to the log again, and an idle cluster has no further commit that would remove its file.

import { expect, onTestFinished, test, vi } from "vitest";
import { EMPTY_BYTES } from "../../../../src/core/base/encoding/bytes.ts";
import { type Instant, type LogIndex, NO_INDEX } from "../../../../src/core/base/ids.ts";
import { Replica } from "../../../../src/core/node/replica.ts";
import { runAlone } from "../lone-node.ts";

test("the log receives a snapshot only if that is ahead of the committed entries", () => {
  const steps = vi.spyOn(Replica.prototype, "stepLog");
  onTestFinished(() => steps.mockRestore());
  runAlone({});
  const replica = steps.mock.contexts[0] as Replica;
  const now = steps.mock.lastCall?.[0] as Instant;
  const { committed } = replica.state;
  const offer = (index: number) => {
    const base = { at: { ...committed, index: index as LogIndex }, stateBytes: 10, stateCrc: 0 };
    replica.stepLog(now, { kind: "receive-base", base, position: 0, bytes: EMPTY_BYTES });
    return replica.log.incomingIndex;
  };
  expect(committed.index).toBeGreaterThan(NO_INDEX);
  expect(offer(committed.index)).toBe(NO_INDEX);
  expect(offer(committed.index + 1)).toBe(committed.index + 1);
});
