// What a node of `cairn kafka-start` does when it first serves its topics: it warns of those that differ
// from the variables, and prints the words that tools wait for in Kafka's log.

import { setTimeout as sleep } from "node:timers/promises";
import type { Logger } from "pino";
import { printNote } from "../../terminal/terminal.ts";
import type { AgentConfig } from "../config/config.ts";
import type { NodeAssembly } from "../node-assembly.ts";
import { differencesOf } from "./existing-topics.ts";

const POLL_MS = 20;

/** Resolves once the node has announced itself, or is ending. */
export async function announceWhenReady(
  node: NodeAssembly,
  config: AgentConfig,
  logger: Logger,
  isEnding: () => boolean,
): Promise<void> {
  for (; !isEnding(); await sleep(POLL_MS)) {
    const all = node.isReady ? await node.readTopics() : null;
    if (all === null) continue;
    for (const { topics, why } of differencesOf(all, config, node.host.status().settings ?? {}))
      logger.warn({ topics, why }, "topics-unchanged");
    // Testcontainers' modules wait for one of these, so it is no event that log-level could hide.
    const id = /\d+$/.exec(config.nodeName)?.[0] ?? 1;
    printNote(
      `cairn: ready, or in Kafka's words: [KafkaServer id=${id}] started (kafka.server.KafkaServer); Transitioning from RECOVERY to RUNNING; Kafka Server started`,
    );
    return;
  }
}
