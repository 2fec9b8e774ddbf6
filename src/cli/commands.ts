// The command line of `cairn`: every command with its flags and help. The code of a command is
// loaded when it runs, so that `cairn --help` does not load gRPC.

import { Option, type Command as PlainCommand } from "commander";
import type * as Settings from "../agent/config/settings.ts";
import { addHelpAll, addHelpAllCommands, Command } from "../terminal/help.ts";
import { refuseIgnoredFlags } from "./flag-rules.ts";
import { withProgramName } from "./hints.ts";

/** The running program, for commands that start further processes of it. */
export interface Program {
  readonly version: string;
  /** The compiled src/main.ts. */
  readonly mainFile: string;
  /**
   * The agent's settings, which are its flags. Null for every other command: loading them takes
   * half as long as the rest of the start.
   */
  readonly settings: Pick<typeof Settings, "SETTINGS" | "EVERYDAY_SETTINGS"> | null;
}

const EXIT_CODES =
  "Exit codes: 0 done, 1 failed, 64 wrong flags or configuration, 130 interrupted.";

/** The commands that `cairn --help` explains. It only lists the others. */
const EVERYDAY = ["agent", "dev", "produce", "consume", "topics", "groups", "top", "status"];

export function createProgram(program: Program): PlainCommand {
  const root = new Command("cairn")
    .description("A replicated commit log whose consensus you can replay.")
    .version(program.version, "-V, --version", "print the version")
    .enablePositionalOptions()
    .exitOverride()
    .configureOutput({
      writeOut: (text) => process.stdout.write(withProgramName(text)),
      outputError: (text, write) => write(text.replace(/^error: /, "cairn: ")),
    })
    .showHelpAfterError("(--help lists the commands and flags)");
  addAgent(root, program);
  addLocalClusters(root, program);
  addProduce(root);
  addConsume(root);
  addTail(root);
  addTopics(root);
  addGroups(root);
  addTransactions(root);
  addSettings(root);
  addMembers(root);
  addStatus(root);
  addTop(root);
  addConsole(root);
  addLeave(root);
  addRtt(root);
  addEvent(root);
  addQuery(root);
  addReachability(root);
  addKeys(root);
  addAdmin(root);
  addCerts(root);
  addAcl(root);
  addUsers(root);
  addLog(root);
  addBackup(root, program.version);
  addRestore(root);
  addRecover(root);
  addMirror(root);
  addBench(root);
  addSim(root, program);
  addVersion(root, program);
  refuseIgnoredFlags(root);
  addHelpAllBelow(root);
  addHelpAllCommands(root, EVERYDAY);
  return root.notes(`Example:
  cairn dev                    # three nodes on this machine, until Ctrl-C
  cairn produce < README.md    # in another terminal

${EXIT_CODES}`);
}

function addHelpAllBelow(above: PlainCommand): void {
  for (const command of above.commands) {
    // The simulator has its own.
    if (command.name() !== "sim") addHelpAll(command);
    addHelpAllBelow(command);
  }
}

/** A flag that only --help-all lists. */
const rare = (flags: string, what: string) => new Option(flags, what).hideHelp();

/** The flags by which a client command finds and authenticates to its cluster. */
function withCluster(command: Command): Command {
  return command
    .option("--profile <FILE>", "addresses and certificates [.cairn/profile.yaml]")
    .option("--addr <LIST>", "addresses of members: host:port,host:port,...")
    .option("--as <SUBJECT>", "the client certificate to use [root]")
    .option("--certs-dir <DIR>", "has ca.pem, SUBJECT-client.pem and its key")
    .addOption(rare("--cluster <ID>", "refuse any other cluster; 32 hex digits"))
    .addOption(rare("--plaintext", "no TLS, for an agent without certificates"))
    .addOption(rare("--tls-ca-file <FILE>", "authority of the members' certificates, PEM"))
    .addOption(rare("--tls-cert-file <FILE>", "this client's certificate, PEM"))
    .addOption(rare("--tls-key-file <FILE>", "its private key, PEM"));
}

/** A first sentence as it is listed among other commands. */
const summaryOf = (what: string) =>
  `${what.charAt(0).toLowerCase()}${what.slice(1).replace(/\.(?: .*)?$/, "")}`;

/** Returns a function that adds commands about a cluster to a group. */
function adderTo(group: Command, isDefault = false) {
  return (usage: string, what: string, example: string, json = "print one JSON object") => {
    const command = group.command(usage, { isDefault }).summary(summaryOf(what)).description(what);
    return withCluster(command.option("--json", json)).notes(
      `Example:\n  cairn ${group.name()} ${example}`,
    );
  };
}

// ---- nodes ----

function addAgent(root: Command, program: Program): void {
  const agent = root
    .command("agent")
    .summary("run one node")
    .description("Run one node. Flag > environment (CAIRN_DATA_DIR) > --config-file > default.")
    .notes(`Example, one of three machines (in full: docs/deploy.md):
  cairn agent --node-name n1 --data-dir /var/lib/cairn --certs-dir certs \\
    --peers n1=10.0.0.1:8400,n2=10.0.0.2:8400,n3=10.0.0.3:8400`);
  for (const { name, argument, help } of program.settings?.SETTINGS.values() ?? []) {
    const flag = argument === "" ? `--${name} [true|false]` : `--${name} <${argument}>`;
    agent.addOption(
      new Option(flag, help).hideHelp(!program.settings?.EVERYDAY_SETTINGS.has(name)),
    );
  }
  agent.action(async () => {
    const flags: Record<string, unknown> = {};
    for (const option of agent.options) {
      const value: unknown = agent.getOptionValue(option.attributeName());
      if (value !== undefined) flags[option.long?.slice(2) ?? ""] = value;
    }
    const { runAgent } = await import("../agent/agent.ts");
    await runAgent(flags, program.version);
  });
}

function addLocalClusters(root: Command, program: Program): void {
  root
    .command("dev")
    .summary("run three nodes on this machine until Ctrl-C")
    .description("Run three nodes on this machine until Ctrl-C. Their data is kept in .cairn/.")
    .option("--dir <DIR>", "the directory that holds .cairn/", ".")
    .option("--fresh", "delete the old data first")
    .option("--kafka [PORT]", "serve Kafka clients on this port and the next two [9092]")
    .option("--set <NAME=VALUE...>", "change settings of the cluster, as `cairn settings` does")
    .option("--start-again", "start the ended nodes of the cluster that runs here")
    .option("--json", "print one JSON object when the nodes are ready")
    .notes("Example:\n  cairn dev --fresh")
    .action(async (flags) => (await import("./dev/dev.ts")).runDev(flags, program.mainFile));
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
    .action(async (flags) => (await import("./dev/demo.ts")).runDemo(flags, program.mainFile));
}

// ---- records ----

function addProduce(root: Command): void {
  withCluster(
    root
      .command("produce")
      .summary("append each line of standard input as a record")
      .description("Append each line of standard input as a record, exactly once.")
      .option("-t, --topic <NAME>", "append to this topic [default]")
      .option("-p, --partition <N>", "to this partition, from 0 [by key]")
      .addOption(
        new Option("-k, --key <TEXT>", "the key of all records").conflicts([
          "keySeparator",
          "fromJson",
        ]),
      )
      .option("--key-separator <TEXT>", "lines are KEY, this text and VALUE: `:`, `\\t`")
      .option(
        "-H, --header <K=V>",
        "a header of all records; may be repeated",
        (one, all: string[] = []) => [...all, one],
      )
      .addOption(
        new Option("--from-json", "lines are what `consume --json` writes").conflicts(
          "keySeparator",
        ),
      )
      .option("--json", "print one JSON object at the end"),
  )
    .notes(`Unusual line ends are kept in a header, so \`cairn consume\` writes them back.

Example:
  echo 'ann:paid' | cairn produce --topic orders --key-separator :`)
    .action(async (flags) => (await import("./records/produce.ts")).runProduce(flags));
}

const withFormats = (command: Command) =>
  command
    .option("--key-separator <TEXT>", "write KEY, this text and VALUE")
    .addOption(
      new Option("--format <TEXT>", "as in kcat, such as '%t %p %o %T %k %h %s\\n'").conflicts(
        "keySeparator",
      ),
    )
    .addOption(
      new Option("--json", "one object per record, with key and headers").conflicts([
        "keySeparator",
        "format",
      ]),
    );

function addConsume(root: Command): void {
  withCluster(
    withFormats(root.command("consume"))
      .summary("write records to standard output")
      .description("Write records to standard output, one per line, up to the end of the log.")
      .option("-t, --topic <NAME>", "read this topic, all partitions at once [default]")
      .option("-p, --partition <N>", "only this partition of the topic, from 0")
      .option("--from <PLACE>", "an offset, a time, an age (10m) or `end` [begin]")
      .option("--count <N>", "stop after N records; wait until there are so many")
      .option("-f, --follow", "wait for new records until Ctrl-C")
      .addOption(
        new Option("-g, --group <NAME>", "follow as a member of this group, and commit").conflicts([
          "from",
          "partition",
        ]),
      ),
  )
    .notes(`Example:
  cairn consume --from 0 --count 100 | diff - access.log`)
    .action(async (flags) => (await import("./records/consume.ts")).runConsume(flags));
}

function addTail(root: Command): void {
  withCluster(
    withFormats(root.command("tail"))
      .summary("write the last records to standard output")
      .description("Write the last records to standard output, one per line.")
      .option("-t, --topic <NAME>", "of this topic, from each partition [default]")
      .option("-p, --partition <N>", "only from this partition of the topic, from 0")
      .option("-n, --last <N>", "how many records", "10")
      .option("-f, --follow", "wait for new records until Ctrl-C"),
  )
    .notes("Example:\n  cairn tail -n 3 -f")
    .action(async (flags) => (await import("./records/consume.ts")).runConsume(flags));
}

// ---- topics ----

const withSettings = (command: Command) =>
  command
    .option("--retention <TIME>", "delete records that are older, such as 7d [the cluster's]")
    .option("--retention-bytes <SIZE>", "size of each partition, such as 10G [the cluster's]")
    .option("--cleanup <HOW>", "delete, compact, or compact,delete [delete]")
    .addOption(rare("--record-bytes-max <SIZE>", "the largest record [the cluster's limit]"))
    .addOption(rare("--compact-after <TIME>", "compact only records that are older [0s]"))
    .addOption(rare("--tombstones <TIME>", "how long the deletion of a key stays [1d]"));

function addTopics(root: Command): void {
  const topics = root
    .command("topics")
    .summary("create, list, configure and delete topics")
    .description("Create, list, configure and delete topics: named logs with partitions.")
    .notes("Example:\n  cairn topics create orders --partitions 3");
  const module = () => import("./topics.ts");
  const add = adderTo(topics);
  withSettings(add("create <NAME>", "Create a topic.", "create orders --partitions 3"))
    .option("--partitions <N>", "how many; more can be added later [the cluster's]")
    .action(async (name, flags) => (await module()).runTopicCreate(name, flags));
  add("list", "List the topics.", "list", "one JSON object per topic")
    .option("--sizes", "add the disk space of each topic")
    .action(async (flags) => (await module()).runTopicList(flags));
  const described = "Show the settings and partitions of a topic.";
  add("describe <NAME>", described, "describe orders").action(async (name, flags) =>
    (await module()).runTopicDescribe(name, flags),
  );
  const configured = "Change settings of a topic, or add partitions. Others stay as they are.";
  withSettings(add("configure <NAME>", configured, "configure orders --partitions 6"))
    .option("--partitions <N>", "the new number, never fewer than before")
    .action(async (name, flags) => (await module()).runTopicConfigure(name, flags));
  add("delete <NAME>", "Delete a topic with all its records.", "delete orders")
    .option("--yes", "do not ask")
    .action(async (name, flags) => (await module()).runTopicDelete(name, flags));
  const replayed = "Append the dead letters of a topic to their own topics again, each once.";
  add("replay <NAME>", replayed, "replay orders-dead")
    .option("--to <NAME>", "append all of them to this topic instead")
    .option("--skip-refused", "pass over letters that cannot be replayed, for good")
    .option("--dry-run", "only count them")
    .action(async (name, flags) => (await import("./replay.ts")).runReplay(name, flags));
}

function addGroups(root: Command): void {
  const groups = root
    .command("groups")
    .summary("list, describe, reset and delete consumer groups")
    .description("List, describe, reset and delete consumer groups: clients that share topics.")
    .notes("Example:\n  cairn groups describe billing");
  const module = () => import("./groups.ts");
  const add = adderTo(groups);
  const listed = "List the consumer groups, and how many offsets they are behind.";
  add("list", listed, "list", "one JSON object per group").action(async (flags) =>
    (await module()).runGroupList(flags),
  );
  const described = "Show the members of a group, and where it is in each partition.";
  add("describe <NAME>", described, "describe billing").action(async (name, flags) =>
    (await module()).runGroupDescribe(name, flags),
  );
  const reset = "Set where a group continues in a topic. Stop its members first.";
  add("reset <NAME>", reset, "reset billing --topic orders --to 1h")
    .option("--topic <NAME>", "the topic")
    .option("--partition <N>", "only this partition")
    .option("--to <PLACE>", "begin, end, an offset, a time, or how long ago, such as 1h", "begin")
    .option("--create", "create the group if it does not exist")
    .option("--yes", "do not ask")
    .action(async (name, flags) => (await module()).runGroupReset(name, flags));
  add("delete <NAME>", "Delete a group without members, and its offsets.", "delete billing")
    .option("--yes", "do not ask")
    .action(async (name, flags) => (await module()).runGroupDelete(name, flags));
}

function addTransactions(root: Command): void {
  const transactions = root
    .command("transactions")
    .summary("list the open transactions, or abort one")
    .description("List the open transactions, or abort one. Readers wait for them.")
    .notes("Example:\n  cairn transactions");
  const module = () => import("./transactions.ts");
  const listed = "List the open transactions, and the partitions that they hold back.";
  adderTo(transactions, true)("list", listed, "list", "one JSON object per transaction").action(
    async (flags) => (await module()).runTransactionList(flags),
  );
  adderTo(transactions)("abort <ID>", "Abort an open transaction.", "abort billing-1")
    .option("--yes", "do not ask")
    .action(async (id, flags) => (await module()).runTransactionAbort(id, flags));
}

function addSettings(root: Command): void {
  const settings = root
    .command("settings")
    .summary("list or change the settings of the cluster")
    .description("List or change the settings of the cluster, such as the defaults of topics.")
    .notes("Example:\n  cairn settings set topic-retention-ms=7d");
  const module = () => import("./settings.ts");
  const listed = "List the settings of the cluster.";
  adderTo(settings, true)("list", listed, "list", "one JSON object per setting").action(
    async (flags) => (await module()).runSettings([], flags),
  );
  const set = "Change settings of the cluster. The value `default` undoes a setting.";
  adderTo(settings)("set <NAME=VALUE...>", set, "set topic-partitions=6").action(
    async (pairs, flags) => (await module()).runSettings(pairs, flags),
  );
}

function addMirror(root: Command): void {
  root
    .command("mirror")
    .summary("copy the records of one cluster to another")
    .description("Copy the records of one cluster to another, each once. Resumes where it stopped.")
    .option("--from <LIST>", "members of the source: host:port,...")
    .option("--to <LIST>", "members of the target: host:port,...")
    .option("--from-profile <FILE>", "profile of the source")
    .option("--to-profile <FILE>", "profile of the target")
    .option("--from-certs-dir <DIR>", "has ca.pem, SUBJECT-client.pem and its key")
    .option("--to-certs-dir <DIR>", "the same for the target")
    .option("--as <SUBJECT>", "the client certificates to use [root]")
    .option("--topics <LIST>", "topics to copy, such as orders,team-* [default]")
    .option("--name <NAME>", "name of this mirror [the source's cluster id]")
    .addOption(rare("--begin <OFFSET>", "first offset of a new mirror [the source's first]"))
    .addOption(rare("--skip-gaps", "continue after records that the source has trimmed"))
    .option("--follow", "wait for new records until Ctrl-C")
    .option("--json", "print one JSON object at the end")
    .notes(`Offsets and times are the target's own (docs/operate.md#mirror).

Example:
  cairn mirror --from 10.0.0.1:8400 --from-certs-dir certs \\
    --to 10.1.0.1:8400 --to-certs-dir other/certs --follow`)
    .action(async (flags) => (await import("./mirror.ts")).runMirror(flags));
}

function addBench(root: Command): void {
  const bench = root
    .command("bench")
    .summary("measure the throughput and latency of a running cluster")
    .description("Measure the throughput and latency of a running cluster, as a client sees them.")
    .notes("Example:\n  cairn bench append --clients 16");
  const common = (command: Command) =>
    withCluster(command)
      .option("--seconds <N>", "how long to measure", "5")
      .option("--clients <N>", "clients at once, each with its own connections", "4")
      .option("--json", "print one JSON object");
  common(
    bench
      .command("append")
      .summary("append random records; they stay in the log")
      .description(
        "Append random records, which stay in the log. A client has one append at a time.",
      )
      .option("--size <BYTES>", "size of a record's value", "256")
      .option("--batch <N>", "records per append", "64")
      .option("--yes", "append even if the log already has records"),
  )
    .notes("Example:\n  cairn bench append --clients 16 --batch 1")
    .action(async (flags) => (await import("./bench.ts")).runBenchAppend(flags));
  common(
    bench
      .command("read")
      .summary("read the whole log repeatedly")
      .description("Read the whole log repeatedly, and check every record."),
  )
    .notes("Example:\n  cairn bench read --seconds 10 --json")
    .action(async (flags) => (await import("./bench.ts")).runBenchRead(flags));
}

// ---- members ----

function addMembers(root: Command): void {
  withCluster(
    root
      .command("members")
      .summary("list the members and their roles")
      .description(
        "List the members: role, vote, replication lag, gossip status and response time. " +
          "Nodes that only gossip are listed, too.",
      )
      .option("--json", "one JSON object per member")
      .option("--watch", "refresh every second; in a pipe, one JSON object per change"),
  )
    .notes("Example:\n  cairn members --watch")
    .action(async (flags) => (await import("./members.ts")).runMembers(flags));
}

function addStatus(root: Command): void {
  withCluster(
    root
      .command("status")
      .summary("show the state of each member: role, term, log, disk")
      .description(
        "Show the state of each member: role, term, log and disk; and limits that are half used.",
      )
      .option("--limits", "show all limits of the cluster's state")
      .option("--json", "one JSON object per member"),
  )
    .notes(`The exit code is 1 if a member does not answer or does not serve.

Example:
  cairn status`)
    .action(async (flags) => (await import("./status.ts")).runStatus(flags));
}

function addTop(root: Command): void {
  withCluster(
    root
      .command("top")
      .summary("watch the whole cluster on one screen")
      .description("Watch the whole cluster on one screen, refreshed every second. q quits.")
      .option("--json", "print one JSON object per second instead"),
  )
    .notes("Example:\n  cairn top")
    .action(async (flags) => (await import("./top.ts")).runTop(flags));
}

function addConsole(root: Command): void {
  withCluster(
    root
      .command("console")
      .summary("see topics, records and groups in a browser")
      .description("Serve a page on loopback that shows the cluster, with your access rights.")
      .option("--port <number>", "the port to listen on (default: any free one)")
      .option("--json", "print the address as JSON"),
  )
    .notes("Example:\n  cairn console")
    .action(async (flags) => (await import("./console.ts")).runConsole(flags));
}

function addAdmin(root: Command): void {
  const admin = root
    .command("admin")
    .summary("change members, leadership and the start of the log")
    .description("Change the cluster. The access rules must allow the action `admin`.")
    .notes("Example:\n  cairn admin add n4 10.0.0.4:8400");
  addMembershipChanges(admin);
  const what = "Delete old records. All before the offset BEFORE are removed.";
  adderTo(admin)("trim <BEFORE>", what, "trim 100000")
    .option("--topic <NAME>", "in this topic [the log itself]")
    .option("--partition <N>", "in this partition of the topic, from 0")
    .action(async (before, flags) => (await import("./admin.ts")).runTrim(before, flags));
}

const CHANGES_BY_NAME = {
  remove: "Remove a member.",
  promote: "Make a learner a voter.",
  demote: "Make a voter a learner.",
} as const;

function addMembershipChanges(admin: Command): void {
  const module = () => import("./admin.ts");
  const add = adderTo(admin);
  const added = "Add a member. Waits until it has caught up with the log.";
  add("add <NAME> <ADDRESS>", added, "add n4 10.0.0.4:8400")
    .option("--learner", "a member that receives the log and does not vote")
    .action(async (name, address, flags) => (await module()).runAdd(name, address, flags));
  for (const [kind, what] of Object.entries(CHANGES_BY_NAME)) {
    add(`${kind} <NAME>`, what, `${kind} n4`).action(async (name, flags) =>
      (await module()).runByName(kind as keyof typeof CHANGES_BY_NAME, name, flags),
    );
  }
  const replaced = "Replace a member. Use the same name for a node that lost its disk.";
  add("replace <NAME> <WITH> <ADDRESS>", replaced, "replace n3 n3 10.0.0.3:8400").action(
    async (name, withName, address, flags) =>
      (await module()).runReplace([name, withName, address], flags),
  );
  add("transfer [NAME]", "Make another voter the leader.", "transfer n2").action(
    async (name, flags) => (await module()).runTransfer(name, flags),
  );
}

// ---- gossip ----

function addLeave(root: Command): void {
  withCluster(
    root
      .command("leave <NAME>")
      .summary("remove a running member and stop its node")
      .description(
        "Remove a running member that gossips, announce that it left, and stop its node.",
      )
      .option("--json", "print one JSON object"),
  )
    .notes("Example:\n  cairn leave n4")
    .action(async (name, flags) => (await import("./leave.ts")).runLeave(name, flags));
  withCluster(
    root
      .command("force-leave <NAME>")
      .summary("remove a member that has failed")
      .description("Remove a member that gossip lists as failed.")
      .option("--prune", "delete it from the gossip list at once")
      .option("--json", "print one JSON object"),
  )
    .notes("Example:\n  cairn force-leave n4")
    .action(async (name, flags) => (await import("./leave.ts")).runForceLeave(name, flags));
}

function addRtt(root: Command): void {
  withCluster(
    root
      .command("rtt <NODE> [NODE]")
      .summary("estimate the round-trip time between two members")
      .description(
        "Estimate the round-trip time between two members, from gossip's network " +
          "coordinates. With one NODE: between it and the member that answers.",
      )
      .option("--json", "print one JSON object"),
  )
    .notes("Example:\n  cairn rtt n1 n3")
    .action(async (one, other, flags) =>
      (await import("./gossip/rtt.ts")).runRtt(one, other, flags),
    );
}

function addEvent(root: Command): void {
  withCluster(
    root
      .command("event [NAME] [PAYLOAD]")
      .summary("send a user event to all members by gossip")
      .description(
        "Send a user event, up to about 500 bytes, to all members by gossip. Cairn nodes log " +
          "it; Serf agents run their handlers. Needs the action `admin`; --watch `describe`.",
      )
      .option("--no-coalesce", "deliver each event, not only the latest of its name")
      .option("--watch", "show the events and queries that one member receives")
      .option("--json", "one JSON object; with --watch, one per event or query"),
  )
    .notes("Example:\n  cairn event deploy v1.2.3")
    .action(async (name, payload, flags) =>
      (await import("./gossip/event.ts")).runEvent(name, payload, flags),
    );
}

function addQuery(root: Command): void {
  const collect = (value: string, before: readonly string[] = []) => [...before, value];
  withCluster(
    root
      .command("query <NAME> [PAYLOAD]")
      .summary("send a query to members by gossip and show the responses")
      .description(
        "Send a query to members by gossip; show acks and responses as they arrive. Cairn " +
          "nodes answer cairn:version and cairn:status. Needs the action `admin`.",
      )
      .option("--node <NAME>", "only this member; can be repeated", collect)
      .option(
        "--tag <NAME=REGEX>",
        "only members whose tag matches (RE2); can be repeated",
        collect,
      )
      .option("--timeout <SECONDS>", "how long to wait for responses")
      .option("--no-ack", "do not request acks")
      .option("--relay-factor <N>", "send each response through N more members")
      .option("--json", "one JSON object per ack or response, and one at the end"),
  )
    .notes("Example:\n  cairn query cairn:version --tag stage=member")
    .action(async (name, payload, flags) =>
      (await import("./gossip/query.ts")).runQuery(name, payload, flags),
    );
}

function addReachability(root: Command): void {
  withCluster(
    root
      .command("reachability")
      .summary("check that gossip packets reach every member")
      .description(
        "Ping all members by gossip and compare the acks with the list of members. " +
          "Needs the action `admin`.",
      )
      .option("--json", "print one JSON object"),
  )
    .notes("Example:\n  cairn reachability")
    .action(async (flags) => (await import("./gossip/reachability.ts")).runReachability(flags));
}

const KEY_CHANGES = {
  install: "Install a key on every member, to decrypt gossip.",
  use: "Make every member encrypt gossip with an installed key.",
  remove: "Remove a key that is not in use from every member.",
} as const;

const ROTATION = `Example, a rotation:
  NEW=$(cairn keys generate)
  cairn keys install $NEW
  cairn keys use $NEW
  cairn keys remove $OLD`;

function addKeys(root: Command): void {
  const keys = root
    .command("keys")
    .summary("list and rotate the keys that encrypt gossip")
    .description("List and rotate the keys that encrypt gossip. Needs the action `admin`.")
    .notes(ROTATION);
  keys
    .command("generate")
    .description("Print a new random key of 32 bytes.")
    .option("--json", "print one JSON object")
    .notes("Example:\n  cairn keys generate")
    .action(async (flags) => (await import("./gossip/keys.ts")).runGenerate(flags));
  withCluster(
    keys
      .command("list")
      .description("List the keys, and how many members have and use each.")
      .option("--json", "one JSON object per member"),
  )
    .notes("Example:\n  cairn keys list")
    .action(async (flags) => (await import("./gossip/keys.ts")).runKeys("list", "", flags));
  for (const [change, description] of Object.entries(KEY_CHANGES)) {
    const named = change as keyof typeof KEY_CHANGES;
    withCluster(
      keys
        .command(`${change} <KEY>`)
        .description(description)
        .option("--json", "one JSON object per member"),
    )
      .notes(ROTATION)
      .action(async (key, flags) => (await import("./gossip/keys.ts")).runKeys(named, key, flags));
  }
}

// ---- certificates and access rules ----

function addCerts(root: Command): void {
  const certs = root
    .command("certs")
    .summary("create certificates and show when they expire")
    .description("Create certificates for nodes and clients, and show when they expire.")
    .notes("Example:\n  cairn certs init && cairn certs node n1 --host 10.0.0.1");
  const common = (command: Command, json = "print the file names as one JSON object") =>
    command.option("--dir <DIR>", "the directory of the PEM files", "certs").option("--json", json);
  common(
    certs
      .command("init")
      .summary("create a certificate authority")
      .description("Create a certificate authority: ca.pem and ca-key.pem."),
  )
    .option("--name <NAME>", "its common name", "Cairn CA")
    .notes("Example:\n  cairn certs init --dir certs")
    .action(async (flags) => (await import("./security/certs.ts")).runCertsInit(flags));
  common(certs.command("cluster <NODES...>"), "one JSON object per certificate")
    .summary("create the certificates of a whole cluster")
    .description(
      "Create an authority, a certificate for each node and one for the client root. Existing " +
        "files stay. A node is NAME=HOST,..., with the names and addresses that others dial.",
    )
    .notes("Example:\n  cairn certs cluster n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3")
    .action(async (nodes, flags) =>
      (await import("./security/certs.ts")).runCertsCluster(nodes, flags),
    );
  addNodeCerts(certs, common);
  addIssued(common(certs.command("client <SUBJECT>")), {
    what: "Create SUBJECT-client.pem and its key, for a client.",
    example: "cairn certs client root",
  }).action(async (subject, flags) =>
    (await import("./security/certs.ts")).runCertsClient(subject, flags),
  );
  common(certs.command("show [FILES...]"), "one JSON object per certificate")
    .summary("list certificates and when they expire")
    .description(
      "List certificates and when they expire. The exit code is 1 if one has expired or " +
        "expires soon.",
    )
    .option("--within <DAYS>", "what soon means [30, at most a third of the lifetime]")
    .notes("Example:\n  cairn certs show --dir certs --within 14")
    .action(async (files, flags) =>
      (await import("./security/certs.ts")).runCertsShow(files, flags),
    );
}

interface IssuedHelp {
  readonly what: string;
  readonly example: string;
}

function addIssued(command: Command, { what, example }: IssuedHelp): Command {
  return command
    .summary(summaryOf(what))
    .description(what)
    .option("--days <N>", "lifetime in days [365]")
    .option("--renew", "replace the existing certificate; agents reload it")
    .notes(`Example:\n  ${example}`);
}

function addNodeCerts(certs: Command, common: (command: Command) => Command): void {
  const names = "names and addresses that clients dial [--renew: as before]";
  const hosts = ["--host <HOST...>", names] as const;
  addIssued(common(certs.command("node <NAME>")), {
    what: "Create NAME.pem and its key, for clients and peers.",
    example: "cairn certs node n1 --host 10.0.0.1 --host n1.example.org",
  })
    .option(...hosts)
    .action(async (name, flags) => (await import("./security/certs.ts")).runCertsNode(name, flags));
  addIssued(common(certs.command("server <NAME>")), {
    what: "Create NAME-server.pem and its key, for clients only.",
    example: "cairn certs server n1 --host 10.0.0.1",
  })
    .option(...hosts)
    .action(async (name, flags) =>
      (await import("./security/certs.ts")).runCertsServer(name, flags),
    );
  addIssued(common(certs.command("peer <NAME>")), {
    what: "Create NAME-peer.pem and its key, for peers only.",
    example: "cairn certs peer n1",
  }).action(async (name, flags) => (await import("./security/certs.ts")).runCertsPeer(name, flags));
}

function addAcl(root: Command): void {
  const acl = root
    .command("acl")
    .summary("create and test access rules")
    .description("Create access rules, and test what they allow.")
    .notes("Example:\n  cairn acl test ann produce --acl-policy-file policy.csv");
  acl
    .command("init")
    .summary("create model.conf and policy.csv")
    .description("Create model.conf and policy.csv with comments. Replaces no existing file.")
    .option("--dir <DIR>", "the directory for them", ".")
    .option("--json", "print the file names as one JSON object")
    .notes("Example:\n  cairn acl init --dir /etc/cairn")
    .action(async (flags) => (await import("./security/acl.ts")).runAclInit(flags));
  acl
    .command("test <SUBJECT> <ACTION> [OBJECT]")
    .summary("test whether SUBJECT may do ACTION")
    .description(
      "Test whether SUBJECT may do ACTION on OBJECT [*], and show the rule that decides.",
    )
    .option("--acl-model-file <FILE>", "the agent's model [built in]")
    .option("--acl-policy-file <FILE>", "the agent's policy [built in]")
    .option("--json", "print one JSON object")
    .notes(`Exit codes: 0 allowed, 1 denied, 64 wrong flags or rules.

Example:
  cairn acl test ann produce --acl-policy-file policy.csv`)
    .action(async (subject, action, object, flags) =>
      (await import("./security/acl.ts")).runAclTest([subject, action, object], flags),
    );
}

function addUsers(root: Command): void {
  const load = () => import("./security/users.ts");
  const users = root
    .command("users")
    .summary("manage the passwords of Kafka clients")
    .description(
      "Edit the file that agents read as --kafka-users-file. They reload it when it changes.",
    )
    .notes("Example:\n  cairn users add ann --file users.txt");
  const command = (usage: string, summary: string, description: string) =>
    users
      .command(usage)
      .summary(summary)
      .description(description)
      .option("--file <FILE>", "the file of users", "users.txt")
      .notes(`Example:\n  cairn users ${usage.replace("<NAME>", "ann")} --file users.txt`);
  command(
    "add <NAME>",
    "add a user, or change the password",
    "Set a user's password, which is read from standard input.",
  ).action(async (name, flags) => (await load()).runUsersAdd(name, flags));
  command(
    "remove <NAME>",
    "remove a user",
    "Remove a user. Agents close the user's connections.",
  ).action(async (name, flags) => (await load()).runUsersRemove(name, flags));
  command("list", "list the users", "Print the names of the users.")
    .option("--json", "print one JSON object per user")
    .action(async (flags) => (await load()).runUsersList(flags));
}

// ---- data directories and backups ----

function addLog(root: Command): void {
  const log = root
    .command("log")
    .summary("inspect and repair the data directory of a stopped node")
    .description("Inspect and repair the data directory of a stopped node, or a copy of it.")
    .notes("Example:\n  cairn log verify /var/lib/cairn");
  log
    .command("dump <DIR>")
    .description("Print the log entries, one per line.")
    .option("--from <INDEX>", "first entry", "1")
    .option("--count <N>", "how many entries [all]")
    .option("--values", "also print the records of each entry")
    .option("--json", "one JSON object per entry")
    .notes("Example:\n  cairn log dump /var/lib/cairn --from 1000 --count 5")
    .action(async (directory, flags) =>
      (await import("./storage/log-dump.ts")).runDump(directory, flags),
    );
  log
    .command("verify <DIR>")
    .description("Check every file and entry. Changes nothing.")
    .option("--json", "print one JSON object")
    .notes(`Each finding has a level:
  note     the next start corrects it; nothing is wrong
  repair   \`cairn log repair\` corrects it
  corrupt  an entry that the node can fetch from its peers ("hole" with --json)
  damage   cannot be repaired here
Exit codes: 0 intact, 1 not intact, 64 no data directory.

Example:
  cairn log verify /var/lib/cairn`)
    .action(async (directory, flags) =>
      (await import("./storage/log-verify.ts")).runVerify(directory, flags),
    );
  log
    .command("stats <DIR>")
    .description("Count entries, records, bytes and batches.")
    .option("--json", "print one JSON object")
    .notes("Example:\n  cairn log stats /var/lib/cairn")
    .action(async (directory, flags) =>
      (await import("./storage/log-stats.ts")).runStats(directory, flags),
    );
  log
    .command("repair <DIR>")
    .description(
      "Repair what can be repaired without losing an entry. Asks before it changes files.",
    )
    .option("--yes", "do not ask")
    .option("--json", "print the findings as one JSON object")
    .notes(`Copies the files that change to DIR.before-repair-TIME first. If a repair would
lose an entry, nothing is changed and the exit code is 1.

Example:
  cairn log repair /var/lib/cairn --yes`)
    .action(async (directory, flags) =>
      (await import("./storage/log-verify.ts")).runRepair(directory, flags),
    );
}

function addBackup(root: Command, version: string): void {
  const backup = root
    .command("backup")
    .summary("back up the log of a running node")
    .description(
      "Copy the log of a running node, and verify the copy. It has every record acknowledged " +
        "before the start. Needs the action `admin`. See docs/backups.md.",
    )
    .configureHelp({ subcommandTerm: (command) => command.name() })
    .option("--to <PATH>", "a new directory, s3://bucket/path, or - for a tar stream")
    .option("--rate <BYTES>", "limit per second, such as 20M [none]")
    .option("--json", "print one JSON object at the end");
  withBucket(backup);
  withCluster(backup)
    .notes(`Example:
  cairn backup --to - | ssh vault 'cat > monday.tar'
  cairn backup --to s3://backups/orders --key-file backup.key`)
    .action(async (flags) => (await import("./storage/backup.ts")).runBackup(flags, version));
  const verify = backup
    .command("verify <PATH>")
    .summary("check every byte of a backup")
    .description(
      "Check every byte of a backup: a directory, a tar file, the newest at s3://bucket/path, or - " +
        "for standard input.",
    )
    .option("--json", "print one JSON object")
    .notes("Example:\n  cairn backup verify backup-monday")
    .action(async (from, _flags, command: Command) =>
      (await import("./storage/restore.ts")).runVerifyBackup(from, command.optsWithGlobals()),
    );
  withBucket(verify);
  const list = backup
    .command("list <ADDRESS>")
    .summary("list the backups at s3://bucket/path")
    .description("List the complete backups at s3://bucket/path, the oldest first.")
    .option("--json", "one JSON object per backup")
    .notes("Example:\n  cairn backup list s3://backups/orders")
    .action(async (from, _flags, command: Command) =>
      (await import("./storage/bucket.ts")).runListBackups(from, command.optsWithGlobals()),
    );
  withBucket(list);
}

/** The options of commands that use backups in object storage. */
function withBucket(command: Command): Command {
  return command
    .option("--key-file <FILE>", "keys that encrypt an s3:// backup [none]")
    .addOption(rare("--s3-credentials-dir <DIR>", "has the files AWS_ACCESS_KEY_ID, ..."))
    .addOption(rare("--s3-endpoint <URL>", "server of an s3:// address [Amazon's]"));
}

function addRestore(root: Command): void {
  const restore = root
    .command("restore <BACKUP> <DIR>")
    .summary("create a new cluster from a backup")
    .description(
      "Create the data directory DIR from a backup: a directory, a tar file, the newest at " +
        "s3://bucket/path, or - for standard input. It is a new cluster of one node, with a new " +
        "cluster id. DIR is filled only if the whole backup is intact.",
    )
    .option("--until <TIME>", "only records up to this time, such as 2026-01-31T12:00:00Z")
    .addOption(rare("--if-empty", "do nothing if DIR has a log"))
    .addOption(rare("--if-node <NAME>", "do nothing unless --node-name is NAME"))
    .option("--node-name <NAME>", "the node's name [as in the backup; required for tar]")
    .option("--address <HOST:PORT>", "where other members reach it [as in the backup]")
    .option("--json", "print one JSON object at the end")
    .notes(`Example:
  cairn restore backup-monday /var/lib/cairn
  ssh vault 'cat monday.tar' | cairn restore - /var/lib/cairn --node-name n1
  cairn restore s3://backups/orders /var/lib/cairn --until 2026-01-31T12:00:00Z`)
    .action(async (from, directory, flags) =>
      (await import("./storage/restore.ts")).runRestore(from, directory, flags),
    );
  withBucket(restore);
}

function addRecover(root: Command): void {
  root
    .command("recover <DIR...>")
    .summary("create a new cluster after a majority was lost for good")
    .description(
      "Create a new cluster of one node after a majority was lost for good. Takes the most " +
        "complete log of the given data directories, which stay unchanged. Shows what may " +
        "be lost, and asks, before it writes anything.",
    )
    .option("--into <DIR>", "the new data directory [the chosen one's name, -recovered]")
    .option("--part <N>", "which part of a log with gaps [the one with most records]")
    .option("--yes", "do not ask")
    .option("--json", "print one JSON object at the end")
    .notes(`Refuses if the given nodes and those that answer are a majority: start them
instead. Corrupt entries are copied from the other directories. Read
docs/backups.md first.

Example:
  cairn recover /var/lib/cairn-n2`)
    .action(async (directories, flags) =>
      (await import("./storage/recover.ts")).runRecover(directories, flags),
    );
}

// ---- the program itself ----

function addSim(root: Command, program: Program): void {
  root
    .command("sim")
    .summary("simulate clusters and faults (see cairn sim --help)")
    .description("Simulate clusters and faults. It has its own flags: cairn sim --help.")
    .argument("[flags...]")
    .allowUnknownOption()
    .passThroughOptions()
    .helpOption(false)
    .notes("Example:\n  cairn sim --seed 42")
    .action(async (flags: string[]) => {
      const { runSim } = await import("./sim.ts");
      await runSim(flags, program.mainFile);
    });
}

function addVersion(root: Command, { version }: Program): void {
  root
    .command("version")
    .description("print the versions of cairn and Node.js")
    .option("--json", "print one JSON object")
    .notes("Example:\n  cairn version --json")
    .action(async ({ json }: { json?: boolean }) => {
      const { Output } = await import("../terminal/terminal.ts");
      const { version: node } = process;
      const output = new Output();
      const facts = { cairn: version, node };
      await output.line(json === true ? JSON.stringify(facts) : `cairn ${version}, node ${node}`);
      await output.flush();
    });
}
