import { expect, test } from "vitest";
import { assertIsolated } from "./namespaces.ts";

test("no fault may change packet filters or mounts outside the namespaces of a run", () => {
  expect(assertIsolated).toThrow("the machine's own");
});
