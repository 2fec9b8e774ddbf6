// A node that was asked to stop takes no more requests, whatever it was doing.

import { expect, test } from "vitest";
import type { Micros, RequestId } from "../../../src/core/base/ids.ts";
import { runAlone } from "./lone-node.ts";

test("a node that is stopped while it opens its log never serves, and answers requests", () => {
  const { host, answers, timeline } = runAlone({ micros: 100 });
  expect(host.status().state).toBe("opening");
  host.stop();
  const states = new Set<string>();
  let offered = 0;
  for (let micros = 200; micros < 200_000; micros += 100) {
    const requestId = (offered + 1) as RequestId;
    if (host.offer({ kind: "check-tail", requestId, within: 1_000_000 as Micros })) offered++;
    timeline.advanceTo(micros);
    states.add(host.status().state);
  }
  expect([...states]).toEqual(["stopping", "stopped"]);
  expect(answers).toHaveLength(offered);
});
