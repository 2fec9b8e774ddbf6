// What a member says about an address of its own that it cannot use.

import dns from "node:dns";
import { afterEach, expect, test, vi } from "vitest";
import { createMembership } from "../../src/agent/gossip-member.ts";

afterEach(() => void vi.restoreAllMocks());

const open = (options: object) =>
  createMembership({ nodeName: "a", bindAddr: "127.0.0.1:0", ...options });

test.each([
  ["bindAddr", "ENOTFOUND"],
  ["advertiseAddr", "ENOTFOUND"],
  ["advertiseAddr", "EAI_AGAIN"],
])("a host name in %s that fails with %s is not called malformed", async (option, code) => {
  const fail = (_host: string, _options: object, done: (error: Error) => void) =>
    done(Object.assign(new Error(code), { code }));
  vi.spyOn(dns, "lookup").mockImplementation(fail as never);
  await expect(open({ [option]: "cairn-0.invalid:7946" })).rejects.toMatchObject({
    code: "bad-options",
    message: `${option} "cairn-0.invalid:7946": the lookup of this host name has failed with ${code}`,
  });
});

test("a malformed address is refused with an example", async () => {
  await expect(open({ advertiseAddr: "127.0.0.1:port" })).rejects.toMatchObject({
    code: "bad-options",
    message: expect.stringContaining('advertiseAddr "127.0.0.1:port": expected host:port'),
  });
});
