// A name whose fsync of the directory has failed is visible, but a power cut takes it at any later time.

import { expect, test } from "vitest";
import { overwrite } from "../../../../src/core/log/archive/manifest.ts";
import { FlowGate } from "../../../../src/core/log/flow.ts";

test.each([
  [0, ["size", "unlink", "create", "sync-dir", "write-at", "sync"]],
  [9, ["size", "write-at", "sync"]],
])("a file of %i bytes is overwritten with %j", (bytes, expected) => {
  const flow = overwrite("archive-0", [new Uint8Array(9)]);
  const kinds: string[] = [];
  for (let step = flow.next(); !step.done && !(step.value instanceof FlowGate);) {
    kinds.push(...step.value.map(({ kind }) => kind));
    step = flow.next([{ kind: "sized", bytes }] as never);
  }
  expect(kinds).toEqual(expected);
});
