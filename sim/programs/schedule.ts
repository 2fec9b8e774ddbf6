// What the programs of a plan have in common: their topic, their times, and how they report.

import { type CairnClient, CairnError, type TopicOptions } from "../../src/client/client.ts";
import { DEFAULT_TOPIC } from "../../src/core/entries/topics.ts";
import type { CheckFinding, Property } from "../checks/violation.ts";
import { nameOf } from "../clients/client-topics.ts";
import type { PlannedProgram } from "../plan/programs.ts";
import type { NodeService } from "./node-service.ts";
import { outcomeOf, type ProgramEnvironment, sleep } from "./program-host.ts";

const TIMEOUT_MS = 4000;
const RETRY_MS = 150;

export function topicOf({ topic }: PlannedProgram): string {
  return topic === null ? DEFAULT_TOPIC : nameOf(topic);
}

/** Calls `step` as often as the plan says, but not after healing. */
export async function repeat(
  { context, prng, healed }: ProgramEnvironment,
  { atMs, times, everyMs }: PlannedProgram,
  step: () => void | Promise<void>,
): Promise<void> {
  for (let time = 0; time < times; time++) {
    // Many short pauses and a few long ones; the mean of the square is a third.
    const pauseMs = time === 0 ? atMs : 3 * everyMs * (prng.below(1000) / 1000) ** 2;
    await Promise.race([sleep(pauseMs), healed]);
    if (context.isClosing) return;
    await step();
  }
}

/** Repeats a call of the library until it succeeds. */
export async function persist<Result>(call: () => Promise<Result>): Promise<Result> {
  for (; ; await sleep(RETRY_MS)) {
    const outcome = await outcomeOf(call());
    if (!(outcome instanceof CairnError)) return outcome;
  }
}

/** False if the cluster cannot have topics, because it has lost a member too early. */
export async function createOwnTopic(
  { context }: ProgramEnvironment,
  client: CairnClient,
  name: string,
  options: TopicOptions,
): Promise<boolean> {
  // Another row may give the cluster a retention, which would remove the records.
  const settings = { retentionMs: null, retentionBytes: null, ...options.settings };
  while (await outcomeOf(client.createTopic(name, { ...options, settings, ifMissing: true }))) {
    if (context.isClosing) return false;
    await sleep(RETRY_MS);
  }
  return true;
}

/** The services of the nodes that run, for calls without a connection. */
export function servicesOf({ context, partsFor }: ProgramEnvironment): NodeService[] {
  return context.computers.flatMap(({ address }) => partsFor(address).findService() ?? []);
}

/** The result of such a call. Undefined if the process is paused or has ended. */
export function within<Result>(call: Promise<Result> | undefined): Promise<Result | undefined> {
  return Promise.race([call, sleep(TIMEOUT_MS).then(() => undefined)]);
}

export function maybeReport({ stage }: ProgramEnvironment, finding: CheckFinding | null): void {
  if (finding !== null) stage.report({ ...finding, at: stage.now });
}

export function report(
  { stage }: ProgramEnvironment,
  property: Property,
  ...facts: string[]
): void {
  stage.report({ property, facts, at: stage.now, node: null });
}
