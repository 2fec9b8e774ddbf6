// The commands that write and read records: produce, consume, tail, mirror and bench.

import { Option } from "commander";
import type { Command } from "../../terminal/help.ts";
import { rare, withCluster } from "./shared.ts";

export function addProduce(root: Command): void {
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
      .option("-Z, --empty-as-null", "an empty value is null, which deletes its key")
      .option(
        "-H, --header <K=V>",
        "a header of all records; may be repeated",
        (one, all: string[] = []) => [...all, one],
      )
      .addOption(
        new Option("--from-json", "lines as from `consume --json` or `kcat -J`").conflicts(
          "keySeparator",
        ),
      )
      .addOption(
        rare(
          "--partition-by <WHAT>",
          "`line` or `key`, if a line of JSON names another partition than its key selects",
        )
          .choices(["line", "key"])
          .conflicts("partition"),
      )
      .addOption(rare("--from-line <N>", "resume at this line of the input, from 1"))
      .option("--json", "print one JSON object at the end"),
  )
    .notes(`Line ends of Windows and a byte order mark go into headers, not into values.

Example:
  echo 'ann:paid' | cairn produce --topic orders --key-separator :`)
    .action(async (flags) => (await import("../records/produce.ts")).runProduce(flags));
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

export function addConsume(root: Command): void {
  withCluster(
    withFormats(root.command("consume"))
      .summary("write records to standard output")
      .description("Write records to standard output, one per line, up to the end of the log.")
      .option("-t, --topic <NAME>", "read this topic, all partitions at once [default]")
      .option("-p, --partition <N>", "only this partition of the topic, from 0")
      .option("--from <PLACE>", "an offset, a time, an age (10m) or `end` [begin]")
      .addOption(
        new Option("--until <PLACE>", "stop before an offset, a time, an age or `end`").conflicts(
          "follow",
        ),
      )
      .option("--count <N>", "at most N records; without --until, wait for N")
      .option("-f, --follow", "wait for new records until Ctrl-C")
      .addOption(
        new Option(
          "-g, --group <NAME>",
          "follow as this group, and commit what is written",
        ).conflicts("partition"),
      )
      .addOption(rare("--yes", "with --group, take records even from a running program")),
  )
    .notes(`Example:
  cairn consume --topic orders --group export --until end --json > new.jsonl`)
    .action(async (flags) => (await import("../records/consume.ts")).runConsume(flags));
}

export function addTail(root: Command): void {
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
    .action(async (flags) => (await import("../records/consume.ts")).runConsume(flags));
}

export function addMirror(root: Command): void {
  root
    .command("mirror")
    .summary("copy the records of one cluster to another")
    .description("Copy topics to another cluster, each record once. Resumes where it stopped.")
    .option("--from <LIST>", "members of the source: host:port,...")
    .option("--to <LIST>", "members of the target: host:port,...")
    .option("--from-profile <FILE>", "profile of the source")
    .option("--to-profile <FILE>", "profile of the target")
    .option("--from-certs-dir <DIR>", "has ca.pem, SUBJECT-client.pem and its key")
    .option("--to-certs-dir <DIR>", "the same for the target")
    .option("--as <SUBJECT>", "the client certificates to use [root]")
    .option("--topics <LIST>", "topics to copy, such as orders,team-* or * (required)")
    .option("--name <NAME>", "name of this mirror [the source's cluster id]")
    .addOption(rare("--begin <OFFSET>", "first offset of a new mirror [the source's first]"))
    .addOption(rare("--skip-gaps", "continue after records or tombstones that the source removed"))
    .option("--follow", "wait for new records until Ctrl-C")
    .option("--json", "print one JSON object at the end")
    .notes(`Records keep their timestamps, but get new offsets (docs/interfaces/mirror.md).

Example:
  cairn mirror --from 10.0.0.1:8400 --from-certs-dir certs \\
    --to 10.1.0.1:8400 --to-certs-dir other/certs --topics '*' --follow`)
    .action(async (flags) => (await import("../mirror.ts")).runMirror(flags));
}

export function addBench(root: Command): void {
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
      .summary("append random records to a temporary topic")
      .description(
        "Append random records to a temporary topic, one append at a time for each client.",
      )
      .option("--size <BYTES>", "size of a record's value", "256")
      .option("--batch <N>", "records per append", "64")
      .addOption(rare("--yes", "has no effect")),
  )
    .notes("Example:\n  cairn bench append --clients 16 --batch 1")
    .action(async (flags) => (await import("../bench.ts")).runBenchAppend(flags));
  common(
    bench
      .command("read")
      .summary("read a whole topic repeatedly")
      .description("Read the topic default repeatedly, or a temporary topic if that is empty."),
  )
    .notes("Example:\n  cairn bench read --seconds 10 --json")
    .action(async (flags) => (await import("../bench.ts")).runBenchRead(flags));
}
