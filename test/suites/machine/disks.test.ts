// Single nodes on real file systems that fill up or lose power. The programs in programs/ run in the guest.

import { beforeAll, expect, test } from "vitest";
import { useGuest } from "./guest.ts";

const FILE_SYSTEMS = ["ext4", "xfs", "btrfs"];
const guest = useGuest("real");
const disks = [...FILE_SYSTEMS];
beforeAll(() => guest.boot(disks));

test.each([...FILE_SYSTEMS, "btrfs compress=zstd:1"])(
  "space can be freed on a full %s",
  async (kind) => {
    expect(await guest.run(`node /job/full-disk.mjs ${kind}`)).toContain("appends have resumed");
  },
);

test.each(FILE_SYSTEMS)(
  "a power cut during compaction loses no acknowledged record on %s",
  async (type) => {
    const disk = `/dev/disk/by-id/virtio-${type}`;
    const work = `mount --mkdir ${disk} /mnt/${type}; node /job/power-cut.mjs /mnt/${type}/data`;
    const [, rounds] =
      /after round (\d+)/.exec(await guest.run(`mkfs.${type} -q ${disk}; ${work}`)) ?? [];
    // The disk gets another device number, which must not make the node take itself for a copy.
    disks.unshift(`spare${disks.length}`);
    await guest.boot(disks);
    expect(await guest.run(`${work} ${rounds}`)).toMatch(/has all [1-9]\d* rounds/);
  },
);
