// `cairn kafka-start`: runs one node in place of a Kafka container, configured by that container's
// variables and volumes.

import { CommandError, EXIT } from "../../terminal/exit.ts";
import { printNote, printResult } from "../../terminal/terminal.ts";
import { runAgent } from "../agent.ts";
import { runAgentCheck } from "../agent-check.ts";
import type { GivenBy } from "../config/config.ts";
import type { SettingName } from "../config/settings.ts";
import { planStart } from "./plan.ts";
import { findContainer } from "./volumes.ts";

export interface KafkaStartFlags {
  readonly check?: boolean;
  readonly orAgent?: boolean;
}

/** Kafka's single broker never gets a peer, so it need not wait for an older cluster. */
const ALONE = { bootstrap: true, "bootstrap-wait-ms": 0 };

export async function runKafkaStart(
  command: readonly string[],
  { check = false, orAgent = false }: KafkaStartFlags,
  version: string,
): Promise<void> {
  const [environment, container] = [process.env, findContainer()];
  const plan = planStart({ environment, container, command, mayBeAgent: orAgent });
  if (plan.kind === "stop") throw new CommandError(plan.stops, EXIT.usage);
  if (plan.kind === "agent") return check ? runAgentCheck({}) : runAgent({}, version);

  const settings = [...plan.settings];
  const lines = [
    ...settings.map(([name, { value, origin }]) => `${name}=${value} (${origin})`),
    ...plan.notes,
  ];
  const values = settings.map(([name, { value }]) => [name, value]);
  const flags = { ...Object.fromEntries(values), ...ALONE };
  const givenBy: GivenBy = {
    originOf: (name) => plan.settings.get(name as SettingName)?.origin ?? "kafka-start",
    securesLinks: false,
    isForKafka: true,
  };
  if (check) {
    await printResult({}, {}, lines);
    return runAgentCheck(flags, givenBy);
  }
  for (const line of lines) printNote(`cairn: ${line}`);
  await runAgent(flags, version, givenBy);
}
