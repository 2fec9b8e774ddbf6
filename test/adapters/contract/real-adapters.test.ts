// The contracts of the ports with the production adapters: real files, sockets and time.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { FileDisk, type FileDiskOptions } from "../../../src/adapters/disk/file-disk.ts";
import type { IndexKind } from "../../../src/adapters/disk/file-index.ts";
import { chooseIndex } from "../../../src/adapters/disk/index-maps.ts";
import { GossipSockets } from "../../../src/adapters/gossip/gossip-sockets.ts";
import { OsClock } from "../../../src/adapters/os-clock.ts";
import type { PeerCertificates } from "../../../src/adapters/peers/peer-links.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { parseIp } from "../../../src/core/base/parse-ip.ts";
import { memberSubject, TestAuthority } from "../certificates.ts";
import { INDEX_KINDS } from "../disk/index-kinds.ts";
import { FRAME_BYTES_MAX, listenAsPeer, nextRound } from "../peers/peer-end.ts";
import { clockContract } from "./clock.contract.ts";
import { type DiskUnderTest, diskContract } from "./disk.contract.ts";
import { gossipNetworkContract } from "./gossip-network.contract.ts";
import { type NetworkUnderTest, networkContract } from "./network.contract.ts";

clockContract("OsClock", () => {
  const clock = new OsClock();
  return {
    clock,
    driveUntil: async (isDone) => {
      while (!isDone()) await nextRound();
    },
    close: () => clock.close(),
  };
});

type Given = Pick<FileDiskOptions, "openFilesMax" | "directAfter">;

function openDisk(directory: string, index: IndexKind, given: Given): DiskUnderTest {
  const disk = new FileDisk({ directory, index: chooseIndex(index).maps, ...given });
  return {
    disk,
    drive: nextRound,
    reopen: async () => {
      await disk.close();
      return openDisk(directory, index, given);
    },
    close: async () => {
      await disk.close();
      await rm(directory, { recursive: true });
    },
  };
}

async function makeDisk(index: IndexKind, given: Given = {}): Promise<DiskUnderTest> {
  return openDisk(await mkdtemp(join(tmpdir(), "cairn-disk-")), index, given);
}

for (const kind of INDEX_KINDS) {
  diskContract(`FileDisk with its index by ${kind}`, () => makeDisk(kind));
}
diskContract("FileDisk with one open file at a time", () => makeDisk("file", { openFilesMax: 1 }));
diskContract("FileDisk that waits for each small write", () =>
  makeDisk("file", { directAfter: 0 }),
);
diskContract("FileDisk that never waits on its own thread", () =>
  makeDisk("file", { directAfter: Infinity }),
);

async function makeNetwork(
  certificatesOf: (name: string) => Promise<PeerCertificates | null>,
): Promise<NetworkUnderTest> {
  const [a, b, removed] = await Promise.all(
    ["a", "b", "gone"].map(async (name) =>
      listenAsPeer(name, { certificates: await certificatesOf(name) }),
    ),
  );
  if (a === undefined || b === undefined || removed === undefined) throw new Error("no three ends");
  removed.close();
  return {
    a,
    b,
    nobody: { name: "gone" as NodeId, address: removed.address },
    frameBytesMax: FRAME_BYTES_MAX,
    drive: nextRound,
    close: async () => {
      a.close();
      b.close();
    },
  };
}

networkContract("PeerLinks without certificates", () => makeNetwork(async () => null));
const authority = await TestAuthority.make();
networkContract("PeerLinks with mutual TLS", () =>
  makeNetwork((name) => authority.issue(memberSubject(name))),
);

for (const host of ["127.0.0.1", "::1"]) {
  gossipNetworkContract(`GossipSockets on ${host}`, async () => {
    const ip = parseIp(host);
    if (ip === null) throw new Error(host);
    const telemetry = { notice: () => undefined };
    const openEnd = (acceptedMax: number) =>
      GossipSockets.open({ bind: { ip, port: 0 }, telemetry, acceptedMax });
    const [a, b, narrow, removed] = await Promise.all([8, 8, 2, 8].map(openEnd));
    if (a === undefined || b === undefined || narrow === undefined || removed === undefined) {
      throw new Error("no four ends");
    }
    await removed.shut();
    return {
      a,
      b,
      narrow,
      nobody: removed.address,
      drive: nextRound,
      close: async () => {
        await Promise.all([a.shut(), b.shut(), narrow.shut()]);
      },
    };
  });
}
