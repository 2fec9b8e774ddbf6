// `cairn offload`: shows the records in object storage, makes a cluster independent of another one's
// objects, and finds the objects that failed uploads have left.

import { setTimeout as sleep } from "node:timers/promises";
import type { CairnClient, Orphan, ServerStatus } from "../client/client.ts";
import { plural } from "../core/base/encoding/counts.ts";
import { type ConfirmFlags, confirm } from "../terminal/confirm.ts";
import { CommandError } from "../terminal/exit.ts";
import { roundedSize } from "../terminal/notation/topic-settings.ts";
import { ProgressBar, printLines, printNote, printResult } from "../terminal/terminal.ts";
import { findTarget, type Target, withClient } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";

type Offload = NonNullable<ServerStatus["offload"]>;

const POLL_MS = 500;
const LEADER_ATTEMPTS = 30;

const objectsIn = (count: number, bytes: number) =>
  `${plural(count, "object")} (${roundedSize(bytes)})`;

/** Only the leader knows what waits, and why. */
async function leaderOf(client: CairnClient, target: Target): Promise<ServerStatus> {
  for (let attempt = 0; attempt < LEADER_ATTEMPTS; attempt++) {
    const asked = await client.status();
    if (asked.role === "leader") return asked;
    const addresses = asked.members.flatMap(({ isLeader, address }) => (isLeader ? address : []));
    const ask = () =>
      withClient({ ...target, addresses }, { timeoutMs: 4 * POLL_MS }, (one) => one.status());
    const status = addresses.length === 0 ? null : await ask().catch(() => null);
    if (status?.role === "leader") return status;
    await sleep(POLL_MS);
  }
  throw new CommandError("no leader answers; `cairn status` shows what each member knows");
}

/** The line of `cairn status`, and those of `cairn offload status` after it. */
export function drawOffload({ address, ...offload }: Offload, localBytes: number): string[] {
  const { objects, offloadedBytes, waitingBytes, expiredObjects, expiredBytes, keyIds } = offload;
  const sizes = `${roundedSize(localBytes)} local, ${objectsIn(objects, offloadedBytes)} offloaded`;
  const { borrowedObjects: borrowed, borrowedBytes, isAdopting } = offload;
  const remedy = isAdopting ? "they are being copied" : "`cairn offload adopt` copies them";
  return [
    `offload to ${address || "no store"}: ${sizes}, ${roundedSize(waitingBytes)} waiting`,
    ...(borrowed > 0
      ? [
          `borrowed: ${objectsIn(borrowed, borrowedBytes)} that another cluster can delete; ${remedy}`,
        ]
      : []),
    ...(expiredObjects > 0
      ? [`expired: ${objectsIn(expiredObjects, expiredBytes)}, kept for offload-keep-ms`]
      : []),
    ...(keyIds.length > 0 ? [`keys in use: ${keyIds.join(", ")}`] : []),
  ];
}

export async function runOffloadStatus(flags: OutputFlags): Promise<void> {
  const target = findTarget(flags);
  const { offload, name, disk } = await withClient(target, {}, (client) =>
    leaderOf(client, target),
  );
  if (offload === null) throw new CommandError(`${name} has no object store: set offload-to`);
  const localBytes = disk?.storeBytes ?? 0;
  const lines = [...drawOffload(offload, localBytes), `writes to ${offload.writer}/`];
  if (offload.problem !== "") lines.push(`${name}: ${offload.problem}`);
  await printResult(flags, { ...offload, localBytes }, lines);
}

export async function runAdopt(
  flags: OutputFlags & ConfirmFlags & { readonly copy?: boolean; readonly moved?: boolean },
): Promise<void> {
  const target = findTarget(flags);
  await withClient(target, {}, async (client) => {
    const isCopy = flags.copy === true;
    const { offload: before } = await leaderOf(client, target);
    const {
      objects = 0,
      offloadedBytes = 0,
      borrowedObjects = 0,
      borrowedBytes = 0,
    } = before ?? {};
    if (before !== null && !isCopy && borrowedObjects === 0) {
      const hint = "if it was started from copies of disks, add --copy or --moved";
      if (flags.moved !== true)
        return printResult(flags, before, `this cluster borrows no objects; ${hint}`);
      const effect = "this lets the cluster delete objects that its original would need";
      await confirm("Is the original gone for good?", effect, flags);
    } else if (before !== null) {
      const what = isCopy
        ? objectsIn(objects, offloadedBytes)
        : objectsIn(borrowedObjects, borrowedBytes);
      await confirm(`Copy ${what}?`, `this copies ${what}`, flags);
    }
    await client.adoptObjects({ isCopy });
    const offload = await untilAdopted(client, target);
    const all = objectsIn(offload.objects, offload.offloadedBytes);
    await printResult(
      flags,
      offload,
      `the cluster is independent: it has its own ${all} in ${offload.writer}/; take a new backup`,
    );
  });
}

/** The cluster goes on copying if this command ends. */
async function untilAdopted(client: CairnClient, target: Target): Promise<Offload> {
  let progress: ProgressBar | null = null;
  let [total, reported] = [0, ""];
  try {
    for (; ; await sleep(POLL_MS)) {
      const { offload, name } = await leaderOf(client, target);
      if (offload === null) throw new CommandError(`${name} has no object store: set offload-to`);
      const { borrowedObjects, borrowedBytes, problem } = offload;
      if (borrowedObjects === 0) return offload;
      total ||= borrowedBytes;
      progress ??= new ProgressBar("copying", total);
      progress.update(total - borrowedBytes, `${objectsIn(borrowedObjects, borrowedBytes)} left`);
      if (problem !== "" && problem !== reported)
        await progress.interrupt(async () => printNote(problem));
      reported = problem;
    }
  } finally {
    progress?.stop();
  }
}

export async function runOrphans(
  flags: OutputFlags & ConfirmFlags & { readonly remove?: boolean },
): Promise<void> {
  await withClient(findTarget(flags), {}, async (client) => {
    const found = new OrphanCount();
    let isListed = false;
    async function* format(): AsyncGenerator<string> {
      for await (const orphan of client.iterateOrphans()) {
        found.add(orphan);
        yield flags.json === true ? JSON.stringify(orphan) : describeOrphan(orphan);
      }
      if (found.isEmpty && flags.json !== true) yield "there are no orphans";
      isListed = true;
    }
    await printLines(format());
    if (!isListed && flags.remove === true)
      throw new CommandError(
        "the output was closed before the end of the list: nothing was deleted",
      );
    if (!isListed || found.old === 0) return;
    if (flags.remove !== true) return printNote(`--remove deletes ${found.describeOld()}`);
    await confirm(`Delete ${found.describeOld()}?`, `this deletes ${found.describeOld()}`, flags);
    const deleted = new OrphanCount();
    for await (const orphan of client.iterateOrphans({ remove: true })) deleted.add(orphan);
    printNote(`deleted ${deleted.describeOld()}`);
  });
}

function describeOrphan({ name, bytes, writtenMs, isRecent }: Orphan): string {
  const note = isRecent ? "  recent: it is kept" : "";
  return `${name}  ${bytes}  ${new Date(writtenMs).toISOString()}${note}`;
}

/** Counts orphans as they pass. Only the old ones are deleted. */
class OrphanCount {
  isEmpty = true;
  old = 0;
  #oldBytes = 0;

  add({ bytes, isRecent }: Orphan): void {
    this.isEmpty = false;
    if (isRecent) return;
    this.old++;
    this.#oldBytes += bytes;
  }

  describeOld(): string {
    return objectsIn(this.old, this.#oldBytes);
  }
}
