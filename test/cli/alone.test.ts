// A restore in a pod looks for other pods first. An address resolves to itself, without a name server.

import { expect, test } from "vitest";
import { checkAlone } from "../../src/cli/storage/alone.ts";

test("only the address of another machine stops a restore", async () => {
  const own = "203.0.113.1:8400";
  for (const name of ["203.0.113.1", "127.0.0.1"]) await checkAlone(name, own);
  await expect(checkAlone("203.0.113.2", own)).rejects.toThrow("another machine, 203.0.113.2");
});
