// Single nodes on real file systems that fill up or lose power. The programs in programs/ run in the guest.

import { beforeAll, expect, test } from "vitest";
import { useGuest } from "./guest.ts";

const FILE_SYSTEMS = ["ext4", "xfs", "btrfs"];
const guest = useGuest();
beforeAll(() => guest.boot(FILE_SYSTEMS));

test.each([...FILE_SYSTEMS, "btrfs compress=zstd:1"])(
  "space can be freed on a full %s",
  async (kind) => {
    expect(await guest.run(`node /job/full-disk.mjs ${kind}`)).toContain("appends have resumed");
  },
);

test("power cuts during compaction lose no acknowledged record", async () => {
  await guest.run(
    FILE_SYSTEMS.map((type) => `mkfs.${type} -q /dev/disk/by-id/virtio-${type}`).join("\n"),
  );
  /** By file system, the first and last acknowledged round of each boot. */
  const acked: Record<string, number[][]> = Object.fromEntries(
    FILE_SYSTEMS.map((type) => [type, []]),
  );
  const work = (victim: string) =>
    guest.run(`node /job/power-cut.mjs '${JSON.stringify(acked)}' ${victim}`);
  for (const [nth, victim] of FILE_SYSTEMS.entries()) {
    const rounds = JSON.parse(/^acknowledged (.*)/m.exec(await work(victim))?.[1] ?? "");
    for (const type of FILE_SYSTEMS) acked[type]?.push(rounds[type]);
    // The disks get other device numbers, which must not make a node take itself for a copy.
    await guest.boot(nth % 2 === 0 ? FILE_SYSTEMS.toReversed() : FILE_SYSTEMS);
  }
  expect((await work("")).match(/has all [1-9]\d* rounds/g)).toHaveLength(FILE_SYSTEMS.length);
});
