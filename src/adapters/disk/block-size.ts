// The unit in which statfs counts blocks. It is `frsize`, which Node.js reports only from 24.16 on.
// `bsize` is the same almost everywhere, also where it is large, as on NFS and ZFS. The exception is
// a folder that a virtual machine shares with its host, as in Docker Desktop, Colima and Lima.

import { readFile, realpath } from "node:fs/promises";

const HOST_BLOCK_BYTES = 4096;
const SHARED_FOLDER = /^(virtiofs|fakeowner)$/;

export async function blockBytesOf(
  directory: string,
  { bsize, frsize }: { readonly bsize: number; readonly frsize?: number },
  mountsFile = "/proc/self/mounts",
): Promise<number> {
  if (frsize || bsize <= HOST_BLOCK_BYTES) return frsize || bsize;
  const mounts = await readFile(mountsFile, "utf8").catch(() => "");
  const path = `${(await realpath(directory)).replaceAll(" ", "\\040")}/`;
  const [, , type = ""] =
    mounts
      .split("\n")
      .map((line) => line.split(" "))
      .findLast(([, point]) => point === "/" || path.startsWith(`${point}/`)) ?? [];
  return SHARED_FOLDER.test(type) ? HOST_BLOCK_BYTES : bsize;
}
