// Backups and the tools for a stopped node, beside tar, SHA-256 and kcat. Commands include their start.

import { rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { type Agent, type Bed, perRecord, type Use, type Uses } from "./bed.ts";
import { kcat, QUICK_END } from "./commands.ts";
import { measure } from "./costs.ts";
import { run, type Words } from "./programs.ts";

interface Stored {
  readonly agent: Agent;
  readonly topic: string;
  readonly backup: string;
  readonly restored: string;
  /** A time after the topic's last record. */
  readonly until: string;
}

/** `to` is a path that does not exist yet. */
type Tool = (bed: Bed, stored: Stored, to: string) => Words;

function store(bed: Bed, isSingle: boolean): Promise<Stored> {
  return bed.once("stored", async () => {
    const agent = await bed.agent();
    const topic = await (isSingle ? bed.createTopic() : bed.filled());
    const alone = ["-X", "batch.num.messages=1", "-X", "linger.ms=0"];
    if (isSingle) await run(kcat(agent, "-P", "-t", topic, ...alone), { input: bed.file() });
    const until = new Date(Date.now() + 100).toISOString();
    await sleep(1100);
    await agent.client.append([{ value: "later" }]);
    const [backup, restored] = [bed.newPath(), bed.newPath()];
    await run(bed.cairn("backup", "--to", backup, ...agent.flags));
    await run(bed.cairn("restore", backup, restored));
    return { agent, topic, backup, restored, until };
  });
}

const TOOLS: readonly (readonly [name: string, floor: string | null, tool: Tool])[] = [
  [
    "tar",
    null,
    (_, { backup }, to) => [
      "sh",
      "-c",
      'mkdir "$1" && tar -cC "$0" . | tar -xC "$1" && sync -f "$1"',
      backup,
      to,
    ],
  ],
  ["sha256", null, (_, { backup }) => ["sh", "-c", 'tar -cC "$0" . | openssl sha256', backup]],
  ["kcat-dump", null, (_, { agent, topic }) => kcat(agent, "-C", ...QUICK_END, "-J", "-t", topic)],
  ["backup", "tar", (bed, { agent }, to) => bed.cairn("backup", "--to", to, ...agent.flags)],
  ["backup-verify", "sha256", (bed, { backup }) => bed.cairn("backup", "verify", backup)],
  ["restore", "tar", (bed, { backup }, to) => bed.cairn("restore", backup, to)],
  ["log-verify", "sha256", (bed, { restored }) => bed.cairn("log", "verify", restored)],
  ["log-dump", "kcat-dump", (bed, { restored }) => bed.cairn("log", "dump", restored, "--values")],
  // These two make the log larger, so they come last.
  [
    "kcat-copy",
    null,
    (_, { agent, topic }) => {
      const script = `"$@" -C -t ${topic} ${QUICK_END.join(" ")} | "$@" -P -t default`;
      return ["sh", "-c", script, "sh", ...kcat(agent)];
    },
  ],
  [
    "restore-topic",
    "kcat-copy",
    (bed, { agent, topic, backup, until }) => {
      const source = ["--from", backup, "--until", until, "--dir", bed.folder];
      return bed.cairn(
        "backup",
        "restore-topic",
        topic,
        ...source,
        "--into",
        bed.newName(),
        ...agent.flags,
      );
    },
  ],
];

/** With `isSingle`, each record of the log has its own entry. */
export function listStorageUses(isSingle: boolean): Uses {
  const ending = isSingle ? "-singles" : "";
  const use =
    (tool: Tool): Use["measure"] =>
    async (bed) => {
      const [stored, paths] = [await store(bed, isSingle), [bed.newPath(), bed.newPath()]];
      const load = { calls: paths.length, records: bed.count, isCold: true };
      const cost = await measure([stored.agent], load, (nth) =>
        run(tool(bed, stored, paths[nth] as string), { output: "/dev/null" }),
      );
      for (const made of paths) rmSync(made, { recursive: true, force: true });
      return cost;
    };
  return Object.fromEntries(
    TOOLS.map(([name, floor, tool]) => [
      name + ending,
      perRecord(floor && floor + ending, use(tool)),
    ]),
  );
}
