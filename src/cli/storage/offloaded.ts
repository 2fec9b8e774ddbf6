// Offloaded objects for the commands that work without a cluster: opens their store, and says what a
// backup or a new cluster needs of it.

import { isBucketAddress } from "../../adapters/object-store/object-store.ts";
import type { OffloadStore } from "../../adapters/object-store/offload-store.ts";
import { openOffloadStore, readObjectKeys } from "../../adapters/object-store/open.ts";
import type { NewerRecords } from "../../backup/newer-records.ts";
import type { NeededObjects, ObjectCheck } from "../../backup/objects.ts";
import { mebibytes } from "../../backup/offline/log-files.ts";
import { awaited } from "../../backup/offline/procedure.ts";
import { describeGap } from "../../backup/rewind/losses.ts";
import { grouped } from "../../core/base/encoding/counts.ts";
import { quoted } from "../../core/base/encoding/shell-word.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { ProgressBar } from "../../terminal/terminal.ts";

export interface StoreFlags {
  readonly offloadKeyFile?: string;
  readonly s3Endpoint?: string;
  readonly s3CredentialsDir?: string;
}

export interface ObjectFlags extends StoreFlags {
  readonly offloadTo?: string;
  readonly checkObjects?: string;
}

const KEY_FLAG = "--offload-key-file";

/** Close it afterwards. */
export function openStore(
  address: string,
  named: string,
  flags: StoreFlags,
): Promise<OffloadStore> {
  const { offloadKeyFile: path, s3Endpoint = null, s3CredentialsDir = null } = flags;
  const keyFile = path === undefined ? null : { path, named: KEY_FLAG };
  const server = { endpoint: s3Endpoint, credentialsDir: s3CredentialsDir };
  return openOffloadStore({ address, named, ...server, keyFile });
}

/** The store is opened only if the backup has objects. That is known last, so the flags are checked first. */
export async function withObjectCheck<Result>(
  flags: ObjectFlags,
  use: (check: ObjectCheck) => Promise<Result>,
): Promise<Result> {
  const { offloadTo, offloadKeyFile, checkObjects: depth = "quick" } = flags;
  if (!["quick", "full", "none"].includes(depth))
    throw new CommandError(
      `--check-objects: expected quick, full or none, got "${depth}"`,
      EXIT.usage,
    );
  if (offloadKeyFile !== undefined) readObjectKeys(offloadKeyFile, KEY_FLAG);
  let store = offloadTo === undefined ? null : await openStore(offloadTo, "--offload-to", flags);
  let bar = null as ProgressBar | null;
  function* open(address: string) {
    store ??= yield* awaited(openStore(address, "the backup's offload-to", flags));
    return store;
  }
  const progress = (done: number, total: number) => {
    bar ??= new ProgressBar("checking objects", total);
    bar.update(done, `${grouped(done)} of ${grouped(total)}`);
  };
  try {
    return await use({
      open: depth === "none" ? null : open,
      address: offloadTo,
      isThorough: depth === "full",
      progress,
    });
  } finally {
    bar?.stop();
    store?.close();
  }
}

function describeObjects({ objects, bytes }: NeededObjects, address: string): string {
  const noun = objects.length === 1 ? "object" : "objects";
  return `${grouped(objects.length)} offloaded ${noun} at ${address}, ${mebibytes(bytes)}`;
}

/** Says what the check has not read of the objects. Empty if it has read them all. */
export function describeUnread(
  needs: NeededObjects | null,
  { checkObjects = "quick" }: ObjectFlags,
): string[] {
  if (needs === null || checkObjects === "full") return [];
  const done =
    checkObjects === "quick"
      ? "each object is there, but its records were not read"
      : "the objects were not checked";
  return [`${done}; \`cairn backup verify\` reads every byte, unless --check-objects limits it`];
}

/** What a backup that began at `time` needs, for --json and for people. */
export function describeNeeds(
  needs: NeededObjects | null,
  time: string,
  { offloadTo }: ObjectFlags = {},
): { readonly facts: object; readonly lines: readonly string[] } {
  if (needs === null) return { facts: {}, lines: [] };
  const { bytes, keyIds, borrowed, keepMs } = needs;
  const address = offloadTo ?? needs.address;
  // An unlimited time makes no valid date.
  const keptUntil: string | null = new Date(Date.parse(time) + keepMs).toJSON();
  const wholeUntil = borrowed > 0 ? time : keptUntil;
  const objects = needs.objects.map(({ topic, name, bytes, keyId }) => ({
    topic,
    name,
    bytes,
    keyId,
  }));
  const until =
    borrowed > 0
      ? `${grouped(borrowed)} of them belong to another cluster, which may delete them at any time`
      : keptUntil === null
        ? "its cluster never deletes them (offload-keep-ms)"
        : `its cluster keeps them until ${keptUntil} at least (offload-keep-ms)`;
  return {
    facts: { offloaded: { address, wholeUntil, bytes, keyIds, borrowed, objects } },
    lines: [
      `it needs ${describeObjects(needs, address)}`,
      ...(keyIds.length === 0 ? [] : [`they are encrypted with the keys ${keyIds.join(", ")}`]),
      until,
    ],
  };
}

/** For the operator of a restored or recovered cluster. `flags` are for the command that starts it. */
export function describeBorrowed(
  needs: NeededObjects | null,
  { offloadTo, offloadKeyFile = "FILE", ...server }: ObjectFlags = {},
): { readonly facts: object; readonly lines: readonly string[]; readonly flags: string } {
  if (needs === null) return { facts: {}, lines: [], flags: "" };
  const { objects, bytes, keyIds } = needs;
  const address = offloadTo ?? needs.address;
  const isEncrypted = keyIds.length > 0;
  const keys = isEncrypted ? ` and the keys ${keyIds.join(", ")}` : "";
  const keyFlag = isEncrypted ? ` ${KEY_FLAG} ${quoted(offloadKeyFile)}` : "";
  return {
    facts: { borrowed: { address, objects: objects.length, bytes, keyIds } },
    lines: [
      `It borrows ${describeObjects(needs, address)}. Every member needs that store${keys}.`,
      "It never deletes them, but the old cluster may. `cairn offload adopt` makes copies of its own.",
    ],
    flags: ` --offload-to ${quoted(address)}${storeFlagsOf(server)}${keyFlag}`,
  };
}

/** The flags that a suggested command needs for the same store. Each begins with a space. */
function storeFlagsOf({ s3Endpoint, s3CredentialsDir, offloadKeyFile }: StoreFlags): string {
  return Object.entries({
    "--s3-endpoint": s3Endpoint,
    "--s3-credentials-dir": s3CredentialsDir,
    [KEY_FLAG]: offloadKeyFile,
  })
    .map(([name, value]) => (value === undefined ? "" : ` ${name} ${quoted(value)}`))
    .join("");
}

/** Names the records that were offloaded after a backup, and the commands that bring them back. */
export function describeNewer(
  { address, writer, after, topics, problem }: NewerRecords,
  flags: StoreFlags,
): string[] {
  const base = address.replace(/\/+$/, "") || "STORE";
  const { offloadKeyFile } = flags;
  const more = storeFlagsOf(
    isBucketAddress(base) ? flags : { ...(offloadKeyFile && { offloadKeyFile }) },
  );
  const commandFor = (folder: string, topic: string | null) =>
    `  cairn offload import ${quoted(`${base}/${folder}`)} --after ${after} --topic ${topic ?? "NAME"}${more}`;
  if (problem !== null) {
    return [
      `warning: the store was not searched for records that were offloaded after this backup: ${problem}`,
      "each topic has a numbered folder there, and this command brings its records back:",
      commandFor(`${writer}/NUMBER`, null),
    ];
  }
  return [
    "warning: these records are not restored, but newer objects in the store have them:",
    ...topics.flatMap((each) => [
      ...each.offsets.map(describeGap),
      ...(each.problem === null ? [] : [`  ${each.problem}`]),
    ]),
    "to bring them back, start the cluster, and run this before its producers start:",
    ...topics.map(({ folder, topic }) => commandFor(folder, topic)),
  ];
}
