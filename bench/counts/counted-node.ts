// A node without TLS that answers each message of its parent with its counts. Its argument is its settings in JSON.

import { loadAgentConfig } from "../../src/agent/config/config.ts";
import { startNode } from "../../src/testing/test-node.ts";
import { countTurn, readCounts, startCounting } from "./counters.ts";

startCounting();
const givenBy = { originOf: () => "the benchmark", securesLinks: true };
const config = loadAgentConfig(JSON.parse(process.argv[2] ?? ""), {}, givenBy);
await startNode(config, { notice: () => undefined }, () => false, countTurn);
process.on("message", () => process.send?.(readCounts()));
process.on("disconnect", () => process.exit());
process.send?.(readCounts());
