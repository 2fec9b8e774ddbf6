// The commands for topics, groups, transactions and the settings of the cluster.

import { Option } from "commander";
import type { Command } from "../../terminal/help.ts";
import { adderTo, rare } from "./shared.ts";
import { withServer } from "./storage.ts";

const withSettings = (command: Command) =>
  command
    .option("--retention <TIME>", "delete records that are older, such as 7d [the cluster's]")
    .option("--retention-bytes <SIZE>", "size of each partition, such as 10G [the cluster's]")
    .option("--cleanup <HOW>", "delete, compact, or compact,delete [delete]")
    .option("--local-retention <TIME>", "move older records to object storage [the cluster's]")
    .addOption(rare("--local-retention-bytes <SIZE>", "or beyond this size of a partition"))
    .addOption(rare("--offload <WHEN>", "on, off or default [on with a local retention]"))
    .addOption(rare("--record-bytes-max <SIZE>", "the largest record [the cluster's limit]"))
    .addOption(
      rare("--compression <TYPE>", "of cold records: producer, gzip or uncompressed [producer]"),
    )
    .addOption(
      rare("--idempotency-window <TIME>", "how long idempotency keys are remembered [up to 1d]"),
    )
    .addOption(rare("--compact-after <TIME>", "compact only records that are older [0s]"))
    .addOption(rare("--tombstones <TIME>", "how long the deletion of a key stays [1d]"));

export function addTopics(root: Command): void {
  const topics = root
    .command("topics")
    .summary("create, list, configure and delete topics")
    .description("Create, list, configure and delete topics: named logs with partitions.")
    .notes("Example:\n  cairn topics create orders --partitions 3");
  const module = () => import("../topics.ts");
  const add = adderTo(topics);
  withSettings(add("create <NAME>", "Create a topic.", "create orders --partitions 3"))
    .option("--partitions <N>", "how many; more can be added later [the cluster's]")
    .option(
      "--if-missing",
      "leave an existing topic as it is; fail if it has another --cleanup, or deletes sooner",
    )
    .action(async (name, flags) => (await module()).runTopicCreate(name, flags));
  add("list", "List the topics.", "list", "one JSON object per topic")
    .option("--sizes", "add the space of each topic on disk and in object storage")
    .action(async (flags) => (await module()).runTopicList(flags));
  const described = "Show its settings, partitions and sizes.";
  add("describe <NAME>", described, "describe orders").action(async (name, flags) =>
    (await module()).runTopicDescribe(name, flags),
  );
  const got =
    "Print the latest value of a key. It reads the whole topic, and exits with 2 if there is none.";
  add("get <NAME> <KEY>", got, "get prices plum", "the record as one JSON object").action(
    async (name, key, flags) =>
      (await import("../records/key-value.ts")).runKeyValue(name, key, flags),
  );
  const configured =
    "Change settings of a topic, or add partitions. A setting without a flag stays as it is.";
  withSettings(add("configure <NAME>", configured, "configure orders --partitions 6"))
    .option("--partitions <N>", "the new number, never fewer than before")
    .option("--yes", "do not ask if the change deletes records or moves keys")
    .action(async (name, flags) => (await module()).runTopicConfigure(name, flags));
  add("delete <NAME>", "Delete a topic with all its records.", "delete orders")
    .option("--yes", "do not ask")
    .action(async (name, flags) => (await module()).runTopicDelete(name, flags));
  addLetterCommands(add);
}

function addLetterCommands(add: ReturnType<typeof adderTo>): void {
  const replayed = "Return the dead letters of a topic to the groups that failed, each once.";
  const allowTopic = [
    "--allow-topic <NAME>",
    "a source that letters may name (NAME-dead implies NAME); may be repeated",
    (name: string, before: readonly string[] = []) => [...before, name],
  ] as const;
  const allGroups = () =>
    new Option(
      "--all-groups",
      "append to the source, so that every reader gets it again",
    ).conflicts(["group", "to"]);
  add("replay <NAME>", replayed, "replay orders-dead")
    .option("--group <NAME>", "replay only this group's letters")
    .addOption(allGroups())
    .addOption(
      new Option("--to <NAME>", "append all of them to this topic instead").conflicts("group"),
    )
    .option(...allowTopic)
    .option("--skip-refused", "pass over letters that cannot be replayed, for good")
    .option("--limit <N>", "only the first N; the others keep waiting")
    .option("--dry-run", "only count them")
    .option("--yes", "do not ask if other groups will read them too")
    .action(async (name, flags) => (await import("../replay.ts")).runReplay(name, flags));
  const ofLetter = (verb: "retry" | "discard", what: string) =>
    add(`${verb} <NAME> <OFFSET>`, what, `${verb} orders-dead 17`)
      .option("--partition <N>", "the letter's partition, if the topic has several")
      .action(async (name, offset, flags) =>
        (await import("../replay.ts")).runLetter(verb, name, offset, flags),
      );
  ofLetter("retry", "Return one dead letter to the group that failed.")
    .option("--group <NAME>", "only if it is this group's letter")
    .addOption(allGroups())
    .addOption(new Option("--to <NAME>", "append it to this topic instead").conflicts("group"))
    .option(...allowTopic)
    .option("--yes", "do not ask if other groups will read it too");
  ofLetter("discard", "Make all replays pass over one dead letter.").option("--yes", "do not ask");
}

export function addOffload(root: Command): void {
  const offload = root
    .command("offload")
    .summary("show and maintain the records in object storage")
    .description("Show and maintain the records in object storage. See docs/operate/offloading.md.")
    .notes("Example:\n  cairn offload");
  const module = () => import("../offload.ts");
  adderTo(offload, true)("status", "Show what is local, offloaded and waiting.", "status").action(
    async (flags) => (await module()).runOffloadStatus(flags),
  );
  const adopted =
    "Make a restored or copied cluster independent. It copies the objects that it shares with the original, and goes on if this command ends.";
  adderTo(offload)("adopt", adopted, "adopt")
    .option("--copy", "this cluster was started from copies of the original's disks")
    .addOption(
      new Option("--moved", "instead: the original is gone for good, so copy nothing").conflicts(
        "copy",
      ),
    )
    .option("--yes", "do not ask")
    .action(async (flags) => (await module()).runAdopt(flags));
  const listed = "List the objects that interrupted uploads have left.";
  adderTo(offload)("orphans", listed, "orphans --remove", "one JSON object per orphan")
    .option("--remove", "delete those that are more than a day old")
    .option("--yes", "do not ask")
    .action(async (flags) => (await module()).runOrphans(flags));
  const imported =
    "Append the records of a lost cluster's objects to a topic. FOLDER has the objects of one topic; `cairn restore` names it.";
  withServer(
    adderTo(offload)(
      "import <FOLDER>",
      imported,
      "import s3://records/1f0c5a9e7b3d2c48/7 --topic orders",
    ),
  )
    .option("--topic <NAME>", "the topic that gets them")
    .option("--after <INDEX>", "leave out what the log had up to this entry [0]")
    .addOption(rare("--offload-key-file <FILE>", "keys that encrypt the objects [none]"))
    .addOption(rare("--allow-missing", "go on without records that cannot be read"))
    .action(async (folder, flags) =>
      (await import("../storage/object-import.ts")).runImport(folder, flags),
    );
}

export function addGroups(root: Command): void {
  const groups = root
    .command("groups")
    .summary("list, describe, reset and delete consumer groups")
    .description("List, describe, reset and delete consumer groups: clients that share topics.")
    .notes("Example:\n  cairn groups describe billing");
  const module = () => import("../groups.ts");
  const add = adderTo(groups);
  const listed = "List the consumer groups, stuck ones first, and how far they are behind.";
  add("list", listed, "list", "one JSON object per group").action(async (flags) =>
    (await module()).runGroupList(flags),
  );
  const described = "Show the members of a group, its offsets, and why it is stuck.";
  add("describe <NAME>", described, "describe billing").action(async (name, flags) =>
    (await module()).runGroupDescribe(name, flags),
  );
  const reset = "Set where a group continues in a topic. Stop its members first.";
  add("reset <NAME>", reset, "reset billing --topic orders --to 1h")
    .option("--topic <NAME>", "the topic")
    .option("--partition <N>", "only this partition")
    .option("--to <PLACE>", "begin, end, an offset, a time, or how long ago, such as 1h")
    .option("--create", "create the group if it does not exist")
    .option("--yes", "do not ask")
    .action(async (name, flags) => (await module()).runGroupReset(name, flags));
  add(
    "delete <NAME>",
    "Delete a group without members, its offsets and its finished retries.",
    "delete billing",
  )
    .option("--with-helpers", "also delete its retry topics and its dead letters")
    .option("--yes", "do not ask")
    .action(async (name, flags) =>
      flags.withHelpers
        ? (await import("../group-removal.ts")).runGroupRemoval(name, flags)
        : (await module()).runGroupDelete(name, flags),
    );
}

export function addTransactions(root: Command): void {
  const transactions = root
    .command("transactions")
    .summary("list the open transactions, or abort one")
    .description("List the open transactions, or abort one. Readers wait for them.")
    .notes("Example:\n  cairn transactions");
  const module = () => import("../transactions.ts");
  const listed = "List the open transactions, and the partitions that they hold back.";
  adderTo(transactions, true)("list", listed, "list", "one JSON object per transaction").action(
    async (flags) => (await module()).runTransactionList(flags),
  );
  adderTo(transactions)("abort <ID>", "Abort an open transaction.", "abort billing-1")
    .option("--serial <N>", "only the transaction that the list shows with this serial")
    .option("--yes", "do not ask; without --serial, abort whichever transaction is open")
    .action(async (id, flags) => (await module()).runTransactionAbort(id, flags));
}

export function addSettings(root: Command): void {
  const settings = root
    .command("settings")
    .summary("list or change the settings of the cluster")
    .description("List or change the settings of the cluster, such as the defaults of topics.")
    .notes("Example:\n  cairn settings set topic-partitions=6");
  const module = () => import("../settings.ts");
  const listed = "List the settings of the cluster.";
  adderTo(settings, true)("list", listed, "list", "one JSON object per setting").action(
    async (flags) => (await module()).runSettings([], flags),
  );
  const set = "Change settings of the cluster. The value `default` undoes a setting.";
  adderTo(settings)("set <NAME=VALUE...>", set, "set topic-partitions=6")
    .option("--yes", "do not ask if the change deletes anything")
    .action(async (pairs, flags) => (await module()).runSettings(pairs, flags));
}
