#!/usr/bin/env node

// Stand-ins for the two tools of Kafka that health checks and init scripts run. The image links their
// names to this program. They speak only Kafka's protocol, so a check passes only if a client would work.

import path from "node:path";
import { visible } from "../../core/base/encoding/visible-text.ts";
import { describeError } from "../../core/base/failure.ts";
import { runApiVersions } from "./api-versions.ts";
import { UsageError } from "./flags.ts";
import { runTopics } from "./topics.ts";

const TOOLS = new Map([
  ["kafka-topics", runTopics],
  ["kafka-broker-api-versions", runApiVersions],
]);

const [, file = "", ...words] = process.argv;
const name = path.basename(file, ".sh");
// `grep -q` stops reading at its first match.
process.stdout.on("error", () => undefined);
try {
  const run = TOOLS.get(name);
  if (run === undefined) throw new UsageError(`link it as ${[...TOOLS.keys()].join(" or ")}`);
  await run(words, (line) => process.stdout.write(`${line}\n`));
} catch (error) {
  const why = visible(describeError(error));
  // Kafka's tool prints this on standard output, where scripts look for it.
  if (name === "kafka-topics" && !(error instanceof UsageError))
    process.stdout.write(`Error while executing topic command : ${why}\n`);
  process.stderr.write(`${name}: ${why}\n`);
  process.exitCode = 1;
}
