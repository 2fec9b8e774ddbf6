// An operator who takes a backup by hand, as `cairn backup` does, and then removes the records of a
// topic, because the backup has them. It only refers to offloaded objects, so those must stay.

import { Caller } from "../../src/api/service/caller.ts";
import type { BackupMessage } from "../../src/api/service/requests/backups.ts";
import { BackupCheck } from "../../src/backup/check.ts";
import { objectsNeededBy } from "../../src/backup/objects.ts";
import { BackupCopy } from "../../src/backup/take.ts";
import { hashOf } from "../cluster/restored-disk.ts";
import type { ProgramOf } from "../plan/programs.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";
import { repeat, report, servicesOf, topicOf } from "./schedule.ts";

const RETRY_MS = 100;
/** A backup that takes longer has lost its node. */
const BACKUP_MS_MAX = 400;

export async function keepBackup(
  environment: ProgramEnvironment,
  planned: ProgramOf<"backup-keeper">,
): Promise<void> {
  const { stage, context, prng, connect, healed } = environment;
  await repeat(environment, planned, async () => {
    let needed: readonly string[] | null = null;
    while (needed === null && !context.isClosing) {
      await sleep(prng.below(RETRY_MS));
      needed = await takeBackup(environment);
    }
    if (needed === null) return;
    const [client, name] = [connect(), topicOf(planned)];
    const topic = client.topic(name);
    const empty = async (): Promise<unknown> => topic.trim(await topic.checkTail());
    await outcomeOf(prng.chance(1, 2) ? client.deleteTopic(name) : empty());
    client.destroy();
    await healed;
    const lost = needed.find((object) => stage.store?.objects.has(object) !== true);
    if (lost === undefined) return;
    const first = `a backup by hand refers to ${lost}`;
    report(environment, "backup-keeps-objects", first, "the cluster has deleted it");
  });
}

/** Returns the objects that the backup refers to; null if it has failed. */
async function takeBackup(environment: ProgramEnvironment): Promise<readonly string[] | null> {
  const { prng, stage } = environment;
  const services = servicesOf(environment);
  if (services.length === 0) return null;
  const messages: BackupMessage[] = [];
  const write = (message: BackupMessage): null => {
    messages.push(message);
    return null;
  };
  const caller = new Caller("root");
  const stream = prng.pick(services).call(({ backups }) => backups.stream(caller, { write }));
  const fault = await Promise.race([stream, sleep(BACKUP_MS_MAX)]);
  caller.leave();
  const [first] = messages;
  if (fault !== null || first?.kind !== "head") return null;
  const check = new BackupCheck(first.head, hashOf, stage.plan.options.producersMax);
  const copy = new BackupCopy(first.head, check);
  for (const piece of messages)
    if (piece.kind === "bytes" || piece.kind === "file") copy.take(piece);
  copy.end("simulated", 0);
  return objectsNeededBy(check.state)?.objects.map(({ name }) => name) ?? [];
}
