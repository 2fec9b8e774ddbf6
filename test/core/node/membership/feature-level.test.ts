// How far the feature level rises by itself, and that no setting lowers it.

import { expect, test } from "vitest";
import type { RequestId, WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import { runAlone } from "../lone-node.ts";

test("a setting below the cluster's level causes one warning", () => {
  const options = { featureLevelMax: 3 };
  const node = runAlone({ options });
  const warnings = () => node.notices.filter(({ what }) => what === "setting-ignored");
  expect(warnings()).toEqual([]);
  options.featureLevelMax = 2;
  node.restart();
  node.wait(5000);
  expect(warnings()).toMatchObject([{ level: "warn", facts: { setting: "feature-level" } }]);
});

test("a new cluster begins at level 4", () => {
  expect(runAlone({ options: { featureLevelMax: 4 } }).host.status().featureLevel).toBe(4);
});

test.each([0, 2, 3])("a cluster of level %i reaches 4 only on request", (featureLevelMax) => {
  const options = { featureLevelMax };
  const node = runAlone({ options });
  let { host } = node;
  const finish = () => {
    const draft = controlDraft({ kind: "feature-level", level: 4 }, 0 as WallMs);
    host.offer({ kind: "append", requestId: 1 as RequestId, draft, expectedEndOffset: null });
    node.wait(100);
    return node.answers.pop();
  };
  expect(finish()).toMatchObject({ fault: { code: "feature-unavailable", nodes: "a" } });
  options.featureLevelMax = 4;
  host = node.restart();
  node.wait(5000);
  expect(host.status()).toMatchObject({ featureLevel: 3, featureLevelMax: 4 });
  expect(finish()).toMatchObject({ kind: "appended" });
  expect(host.status().featureLevel).toBe(4);
});
