// The commands that run nodes: agent, kafka-start, dev and demo; and init and prepare, which set up their machines.

import { Option } from "commander";
import type { Command } from "../../terminal/help.ts";
import type { Program } from "./shared.ts";

export function addAgent(root: Command, program: Program): void {
  const agent = root
    .command("agent")
    .summary("run one node")
    .description("Run one node. Flag > environment (CAIRN_DATA_DIR) > --config-file > default.")
    .option("--check", "only check the settings and their files")
    .notes(`Example, one of three machines (in full: docs/operate/deploy.md):
  cairn agent --node-name n1 --data-dir /var/lib/cairn --certs-dir certs \\
    --peers n1=10.0.0.1:8400,n2=10.0.0.2:8400,n3=10.0.0.3:8400`);
  for (const [name, { argument, help, isEveryday }] of program.settings?.SETTINGS ?? []) {
    const flag = argument === "" ? `--${name} [true|false]` : `--${name} <${argument}>`;
    agent.addOption(new Option(flag, help).hideHelp(isEveryday !== true));
  }
  agent.action(async () => {
    const flags: Record<string, unknown> = {};
    for (const option of agent.options) {
      const value: unknown = agent.getOptionValue(option.attributeName());
      if (value !== undefined) flags[option.long?.slice(2) ?? ""] = value;
    }
    const { check, ...settings } = flags;
    if (check === true) return (await import("../../agent/agent-check.ts")).runAgentCheck(settings);
    const { runAgent } = await import("../../agent/agent.ts");
    await runAgent(settings, program.version);
  });
}

export function addKafkaStart(root: Command, { version }: Program): void {
  root
    .command("kafka-start")
    .summary("run one node in place of a Kafka container")
    .description(
      "Run one node in place of a Kafka container. It reads the variables and volumes of the " +
        "Confluent, Apache, Bitnami and wurstmeister images (docs/build/kafka.md#change-one-line).",
    )
    .option("--check", "print each setting with its origin, and start nothing")
    .option("--or-agent", "run `cairn agent` if Cairn's own settings are given")
    .allowExcessArguments()
    .passThroughOptions()
    .notes("Example:\n  cairn kafka-start --check")
    .action(async (flags, { args }: Command) => {
      const { runKafkaStart } = await import("../../agent/kafka-start/kafka-start.ts");
      await runKafkaStart(args, flags, version);
    });
}

export function addInit(root: Command): void {
  root
    .command("init [NODES...]")
    .summary("write the secrets and settings of a cluster")
    .description(
      "Write certificates, keys, cairn.yaml and a profile into this folder, and a bundle for each " +
        "machine. A node is NAME=HOST. Repeat it to add or move nodes, or to pack changes: no secret is replaced.",
    )
    .option(
      "--backup-to <ADDRESS>",
      "s3://bucket/path, for hourly backups that stay 30 days; or none",
    )
    .option("--s3-endpoint <URL>", "its server [Amazon's]")
    .option("--retention <TIME>", "topics delete older records, such as 7d [never]")
    .option("--metrics-addr <HOST:PORT>", "for Prometheus, without a login [127.0.0.1:9464]")
    .option("--compose", "the machines use Docker Compose instead of systemd")
    .option("--renew", "issue new certificates for the nodes and for root")
    .option("--json", "print the names of the files as one JSON object")
    .notes(`The bucket's key is taken from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.

Example:
  cairn init n1=10.0.0.1 --compose --retention 7d --backup-to s3://vault/cairn
  cairn init --renew`)
    .action(async (nodes, flags) => (await import("../init/init.ts")).runInit(nodes, flags));
}

export function addPrepare(root: Command): void {
  root
    .command("prepare <DIR>")
    .summary("let a new node start on an empty directory")
    .description(
      "Let a node with require-prepared, as from `cairn init`, begin a new log in DIR at its next start. " +
        "Mount its disk first. Do not run this at each boot. A directory with a log is not changed.",
    )
    .option("--json", "print one JSON object")
    .notes("Example:\n  cairn prepare /var/lib/cairn")
    .action(async (directory, flags) =>
      (await import("../init/prepare.ts")).runPrepare(directory, flags),
    );
}

export function addLocalClusters(root: Command, program: Program): void {
  root
    .command("dev")
    .summary("run three nodes on this machine until Ctrl-C")
    .description("Run three nodes on this machine until Ctrl-C. Their data is kept in .cairn/.")
    .option("--dir <DIR>", "the directory that holds .cairn/", ".")
    .option("--fresh", "delete the old data first")
    .option("--kafka [PORT]", "serve Kafka clients on this port and the next two [9092]")
    .option("--rest [PORT]", "serve REST over TLS on this port and the next two [8402]")
    .option("--set <NAME=VALUE...>", "change settings of the cluster, as `cairn settings` does")
    .option("--start-again", "start the ended nodes of the cluster that runs here")
    .option("--json", "print one JSON object when the nodes are ready")
    .notes("Example:\n  cairn dev --kafka")
    .action(async (flags) => (await import("../dev/dev.ts")).runDev(flags, program.mainFile));
  root
    .command("demo")
    .summary("kill a leader and check that no record was lost")
    .description(
      "Append a text to three nodes, kill the leader half-way, and check that every line " +
        "is in all three logs exactly once.",
    )
    .option("--file <FILE>", "the text [a file of 10,000 lines in node_modules]")
    .option("--keep", "keep the nodes' data and logs")
    .option("--json", "print one JSON object per line")
    .notes("Example:\n  npm run demo")
    .action(async (flags) => (await import("../dev/demo.ts")).runDemo(flags, program.mainFile));
}
