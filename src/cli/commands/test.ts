// The flags and the help of `cairn test`.

import type { Command } from "../../terminal/help.ts";
import type { TestFlags } from "../test/test-flags.ts";
import { rare } from "./shared.ts";

export function addTest(root: Command): void {
  root
    .command("test")
    .summary("run a Kafka program under one fault after another")
    .description(
      "Run a Kafka program under one fault after another, and check its work each time. " +
        "The commands get KAFKA_BOOTSTRAP_SERVERS, and an empty folder in CAIRN_RUN_DIR. " +
        "See docs/test/crash-testing.md.",
    )
    // Commander would report a missing flag before the mistyped one that it could correct.
    .option("--service <COMMAND>", "the program (required)")
    .option("--check <COMMAND>", "exits with 0 if the work is correct (required)")
    .option("--setup <COMMAND>", "resets the program's state, and appends its input")
    .option("--topic <NAME:N...>", "topics to create, with their partitions")
    .option("--backend <VAR=ADDR...>", "a database or service whose calls get faults")
    .option("--fault <FAULT...>", "repeat only the run with these faults")
    .option("--jobs <N>", "runs at once, if they share no state [1]")
    .option("--patience <SECONDS>", "the longest start or silence of the program [10]")
    .option("--json", "print one JSON object")
    .addOption(rare("--kinds <KIND...>", "only faults of these kinds").conflicts("fault"))
    .addOption(rare("--tries <N>", "the most runs of --fault [5]"))
    .addOption(rare("--keep-going", "do not stop at the first failure"))
    .addOption(rare("--time-limit <SECONDS>", "begin no further run after this time"))
    .addOption(rare("--nodes <N>", "the nodes of each cluster [1]"))
    .addOption(rare("--outage <SECONDS>", "how long the network or a node is away [4]"))
    .addOption(rare("--quiet <SECONDS>", "the silence in which the check must pass [0.5]"))
    .addOption(rare("--ignore-topic <NAME...>", "topics whose traffic is no sign of work"))
    .notes(`Example:
  cairn test --topic orders:2 --setup "python seed.py" \\
    --service "python shop.py" --check "python check.py"`)
    .allowExcessArguments()
    .action(async (flags: TestFlags, { args }: Command) => {
      const { runTest } = await import("../test/test.ts");
      await runTest(flags, args);
    });
}
