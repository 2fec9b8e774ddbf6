// Finds free ports on loopback.

import { expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";

test("calls return different ports, although nothing listens on the earlier ones yet", async () => {
  // Another host, so that the probes do not take the ports of other tests. macOS has only one.
  const host = process.platform === "linux" ? "127.0.0.77" : "127.0.0.1";
  const ports = [];
  for (let call = 0; call < 100; call++) ports.push(...(await findFreePorts(5, host)));
  expect(new Set(ports).size).toBe(500);
});
