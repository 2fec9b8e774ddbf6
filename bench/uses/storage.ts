// Backups and the tools for a stopped node, beside tar, SHA-256 and kcat. Commands include their start.

import { rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { type Agent, type Bed, perRecord, type Use, type Uses } from "./bed.ts";
import { kcat, QUICK_END } from "./commands.ts";
import { type Cost, measure, settle } from "./costs.ts";
import { run, type Words } from "./programs.ts";

/** How a log is filled. With `isSingle`, each record has its own entry. */
interface Shape {
  readonly isSingle: boolean;
  readonly count: (bed: Bed) => number;
}

interface Stored {
  readonly agent: Agent;
  readonly topic: string;
  readonly backup: string;
  readonly restored: string;
  /** A time after the topic's last record. */
  readonly until: string;
  /** What it took to make `backup` and `restored`. */
  readonly costs: { readonly backup: Cost; readonly restore: Cost };
}

/** `to` is a path that does not exist yet. */
type Tool = (bed: Bed, stored: Stored, to: string) => Words;

/** How long a node may go on archiving and indexing what it was filled with. */
const BACKGROUND_MS_MAX = 30_000;
const COPY = 'mkdir "$1" && tar -cC "$0" . | tee >(tar -xC "$1") | openssl sha256 && sync -f "$1"';

function time(words: Words, records: number, servers: readonly Agent[] = []): Promise<Cost> {
  const load = { calls: 1, records, isCold: true };
  return measure(servers, load, () => run(words, { output: "/dev/null" }));
}

function store(bed: Bed, { isSingle, count }: Shape): Promise<Stored> {
  return bed.once("stored", async () => {
    const [agent, topic, records] = [await bed.agent(), await bed.createTopic(), count(bed)];
    const alone = isSingle ? ["-X", "batch.num.messages=1", "-X", "linger.ms=0"] : [];
    const input = bed.file("lines", records);
    await run(kcat(agent, "-P", "-t", topic, ...alone), { input });
    rmSync(input);
    const until = new Date(Date.now() + 100).toISOString();
    await sleep(1100);
    await agent.client.append([{ value: "later" }]);
    await settle([agent], BACKGROUND_MS_MAX);
    const [backup, restored] = [bed.newPath(), bed.newPath()];
    const costs = {
      backup: await time(bed.cairn("backup", "--to", backup, ...agent.flags), records, [agent]),
      restore: await time(bed.cairn("restore", backup, restored), records),
    };
    return { agent, topic, backup, restored, until, costs };
  });
}

function running(shape: Shape, tool: Tool, usesNode = false): Use["measure"] {
  return async (bed) => {
    const [stored, to] = [await store(bed, shape), bed.newPath()];
    const servers = usesNode ? [stored.agent] : [];
    const cost = await time(tool(bed, stored, to), shape.count(bed), servers);
    rmSync(to, { recursive: true, force: true });
    return cost;
  };
}

const copyAndHash: Tool = (_, { backup }, to) => ["bash", "-c", COPY, backup, to];
const hash: Tool = (_, { backup }) => ["sh", "-c", 'tar -cC "$0" . | openssl sha256', backup];
const verifyBackup: Tool = (bed, { backup }) => bed.cairn("backup", "verify", backup);
const verifyLog: Tool = (bed, { restored }) => bed.cairn("log", "verify", restored);
const dumpLog: Tool = (bed, { restored }) => bed.cairn("log", "dump", restored, "--values");

const dumpWithKcat: Tool = (_, { agent, topic }) =>
  kcat(agent, "-C", ...QUICK_END, "-J", "-t", topic);

const copyWithKcat: Tool = (_, { agent, topic }) => {
  const script = `"$@" -C -t ${topic} ${QUICK_END.join(" ")} | "$@" -P -t default`;
  return ["sh", "-c", script, "sh", ...kcat(agent)];
};

const restoreTopic: Tool = (bed, { agent, topic, backup, until }) => {
  const source = ["--from", backup, "--until", until, "--dir", bed.folder];
  const target = ["--into", bed.newName(), ...agent.flags];
  return bed.cairn("backup", "restore-topic", topic, ...source, ...target);
};

/** The tools that copy or check a whole log, on a large one. */
export function listBackupUses(isSingle: boolean): Uses {
  const shape: Shape = {
    isSingle,
    count: (bed) => bed.countRecords(bed.options[isSingle ? "singlesBytes" : "backupBytes"]),
  };
  const end = isSingle ? "-singles" : "";
  const [copied, hashed] = [`tar-sha256${end}`, `sha256${end}`];
  return {
    [copied]: perRecord(null, running(shape, copyAndHash)),
    [hashed]: perRecord(null, running(shape, hash)),
    [`backup${end}`]: perRecord(copied, async (bed) => (await store(bed, shape)).costs.backup),
    [`backup-verify${end}`]: perRecord(hashed, running(shape, verifyBackup)),
    [`restore${end}`]: perRecord(copied, async (bed) => (await store(bed, shape)).costs.restore),
    [`log-verify${end}`]: perRecord(hashed, running(shape, verifyLog)),
  };
}

/** The tools that handle each record, on a bulk load. */
export function listDumpUses(isSingle: boolean): Uses {
  const shape: Shape = { isSingle, count: (bed) => bed.count };
  const end = isSingle ? "-singles" : "";
  return {
    [`kcat-dump${end}`]: perRecord(null, running(shape, dumpWithKcat, true)),
    [`log-dump${end}`]: perRecord(`kcat-dump${end}`, running(shape, dumpLog)),
    [`kcat-copy${end}`]: perRecord(null, running(shape, copyWithKcat, true)),
    [`restore-topic${end}`]: perRecord(`kcat-copy${end}`, running(shape, restoreTopic, true)),
  };
}
