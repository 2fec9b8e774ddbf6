// The setting feature-level cannot lower the level of a cluster, and the node says so.

import { expect, test } from "vitest";
import { runAlone } from "./lone-node.ts";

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
