// A search for a type's name finds one definition.

import { globSync, readFileSync } from "node:fs";
import { expect, test } from "vitest";

test("no two exported types share a name", () => {
  const types = globSync("{src,sim}/**/*.{ts,tsx}").flatMap((file) =>
    readFileSync(file, "utf8")
      .matchAll(/^export (?:abstract )?(?:interface|type|class) (\w+)/gm)
      .map(([, name]) => ({ name, file }))
      .toArray(),
  );
  const byName = Map.groupBy(types, ({ name }) => name);
  expect(byName.size).toBeGreaterThan(1000);
  expect([...byName.values()].filter((same) => same.length > 1)).toEqual([]);
});
