// The feature level of a new cluster. test/suites/old-data has the logs that must be raised.

import { expect, test } from "vitest";
import { FEATURE_LEVEL_MAX } from "../../../../src/core/base/features.ts";
import type { RequestId, WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import { runAlone } from "../lone-node.ts";

test("a new cluster begins at the highest level, and a restart appends no further one", () => {
  const node = runAlone({});
  const raises = () => node.notices.filter(({ what }) => what === "feature-level-raised");
  expect(node.host.status().featureLevel).toBe(FEATURE_LEVEL_MAX);
  node.restart();
  node.wait(5000);
  expect(new Set(raises().map(({ facts }) => facts["index"])).size).toBe(1);
});

test("a level that a member lacks is refused", () => {
  const node = runAlone({});
  const draft = controlDraft({ kind: "feature-level", level: FEATURE_LEVEL_MAX + 1 }, 0 as WallMs);
  node.host.offer({ kind: "append", requestId: 1 as RequestId, draft, expectedEndOffset: null });
  node.wait(100);
  expect(node.answers.pop()).toMatchObject({ kind: "fault" });
  expect(node.host.status().featureLevel).toBe(FEATURE_LEVEL_MAX);
});
