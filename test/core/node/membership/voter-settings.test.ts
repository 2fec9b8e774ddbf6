// The retention of `default` while two of three voters run an earlier build, which reports no settings.

import { expect, test } from "vitest";
import { EMPTY_SETUP } from "../../../../src/core/base/member-setup.ts";
import { VoterSettings } from "../../../../src/core/node/settings/voter-settings.ts";

const OURS = { "record-limits-differ": "ours" };

test.each([
  ["0.4 with the same limits", OURS, 5000],
  ["0.4 with other limits", { "record-limits-differ": "theirs" }, null],
  ["0.4 before it has read its files", {}, null],
  ["0.3", { "rules-differ": "any" }, 5000],
])("a voter of %s", (_, digests, ageMsMax) => {
  const voters = ["a", "b", "c"];
  const membership = { voters, outgoing: [], members: voters.map((id) => ({ id })) };
  const context = { options: { retentionMs: 5000 }, replica: { self: "a", state: { membership } } };
  const links = { startOf: () => 1, helloOf: () => ({ knowsReports: true }) };
  const settings = new VoterSettings(context as never, links as never);
  settings.ownSetup = { ...EMPTY_SETUP, digests: OURS };
  expect(settings.retention.ageMsMax).toBeNull();
  // A report of conditions has no setup, and must not undo the last one.
  for (const message of [{ setup: { ...EMPTY_SETUP, digests } }, {}])
    settings.onMessage(0 as never, "b" as never, { kind: "report", message } as never);
  expect(settings.retention).toEqual({ ageMsMax, bytesMax: null });
});
