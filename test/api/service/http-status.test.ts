// The HTTP status and the JSON of each error.

import { describe, expect, test } from "vitest";
import { httpAnswerOf } from "../../../src/api/service/fault-status.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";

describe("an HTTP status", () => {
  test("of a follower depends on whether there is a leader", () => {
    const known = { code: "not-leader", leader: "n2" as NodeId, address: "h:1" } as const;
    expect(httpAnswerOf(known)).toMatchObject({ status: 421, error: { code: 9, leader: "h:1" } });
    const none = { code: "not-leader", leader: null, address: null } as const;
    expect(httpAnswerOf(none)).toMatchObject({ status: 503, error: { retryAfterMs: 100 } });
    expect(httpAnswerOf(none).error).not.toHaveProperty("leader");
  });
});
