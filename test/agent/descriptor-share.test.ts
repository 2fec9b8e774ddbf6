// How the descriptors of a process are divided between its log, its peers and its clients.

import { describe, expect, test } from "vitest";
import { DEFAULT_LIMITS, LIMITS } from "../../src/agent/config/limits.ts";
import { shareDescriptors } from "../../src/agent/descriptor-share.ts";

describe("descriptors", () => {
  test("that are sufficient leave every limit unchanged", () => {
    const { limits, openFilesMax, wanted } = shareDescriptors(DEFAULT_LIMITS, 20_000, 40);
    expect([limits, openFilesMax]).toEqual([DEFAULT_LIMITS, 64]);
    expect(wanted).toBeGreaterThan(DEFAULT_LIMITS.connections + DEFAULT_LIMITS["peer-connections"]);
  });

  test("that are few are assigned only once, and clients get the least", () => {
    for (let limit = 128; limit < 5100; limit += 7) {
      const { limits, openFilesMax, wanted } = shareDescriptors(DEFAULT_LIMITS, limit, 40);
      const promised =
        limits.connections +
        limits["login-connections"] +
        limits["peer-connections"] +
        limits["silent-connections"] +
        limits["rest-connections"];
      expect(wanted).toBeGreaterThan(limit);
      expect(40 + 2 * openFilesMax + promised, String(limit)).toBeLessThanOrEqual(limit - 32 + 8);
      for (const name of ["connections", "peer-connections", "silent-connections"] as const) {
        expect(limits[name]).toBeGreaterThanOrEqual(name === "connections" ? 1 : 4);
        expect(limits[name]).toBeLessThanOrEqual(LIMITS[name].standard);
      }
    }
  });

  test("a limit that was chosen small is unchanged", () => {
    const { limits } = shareDescriptors({ ...DEFAULT_LIMITS, connections: 3 }, 256, 40);
    expect(limits.connections).toBe(3);
  });
});
