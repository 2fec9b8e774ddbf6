import { expect, test } from "vitest";
import { memoryLimit } from "../../src/agent/config/memory-limit.ts";

const limitOf = (groups: string, files: Record<string, string>, reported: number) =>
  memoryLimit(
    (file) => (file === "/proc/self/cgroup" ? groups : (files[file.slice(15)] ?? "")),
    reported,
  );

test("with cgroup v1, a reservation is no limit", () => {
  const groups = "5:cpu,cpuacct:/docker/a\n4:memory:/docker/a\n0::/\n";
  // A container sees its own cgroup as the root.
  expect(limitOf(groups, { "memory/memory.limit_in_bytes": "512\n" }, 128)).toBe(512);
  expect(limitOf(groups, {}, 128)).toBe(128);
});

test("with cgroup v2, the lowest limit above the process counts", () => {
  const files = { "pod/memory.max": "256\n", "pod/app/memory.max": "max\n" };
  expect(limitOf("0::/pod/app\n", files, 0)).toBe(256);
  expect(limitOf("0::/pod/app\n", files, 100)).toBe(100);
  expect(limitOf("0::/other\n", files, 0)).toBe(Infinity);
});
