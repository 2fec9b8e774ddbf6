// Recognises tests that prove less than they seem to, or nothing. Each function either throws an
// InvalidTest or returns warnings.

import type { ClientView } from "../proxy/client-view.ts";
import { InvalidTest } from "./options.ts";
import type { TestStage } from "./stage.ts";
import type { Instance, Supervisor } from "./supervisor.ts";

/** What shells, interpreters and build tools print about a script that is missing or mistyped. */
const SCRIPT_ERROR =
  /no such file|(:|command) not found|cannot find|could not find|no module named|missing script|no rule to make|unable to access|syntax ?error|(name|import|indentation|reference)error/i;

/** Refuses a check that has not run at all: it has printed the same error before and after the work. */
export function checkScript(before: readonly string[], after: readonly string[]): void {
  const text = after.join("\n");
  if (text !== before.join("\n") || !SCRIPT_ERROR.test(text)) return;
  const lines = [
    "--check fails with the same error before and after the program's work",
    "Look for a mistyped name in the command or in its script.",
  ];
  throw new InvalidTest("check-broken", lines, after);
}

/** Refuses a backend whose server has accepted no connection. */
export function checkBackendsAreUp({ backends, command }: Instance): void {
  for (const { backend, hasConnected, failure } of backends.values()) {
    if (hasConnected || failure === null) continue;
    const lines = [
      `--backend ${backend.name}: nothing answers at ${backend.host}:${backend.port} (${failure})`,
      "Start that server before the test, or in --setup.",
    ];
    throw new InvalidTest("bad-backend", lines, command.lastLines());
  }
}

/** Refuses a backend that no fault could strike. */
export function checkBackendsAreCalled({ backends }: Instance, { visits }: Supervisor): void {
  for (const [name, { hasConnected }] of backends) {
    if (visits.points.some(({ at, site }) => at === "before-call" && site === name)) continue;
    throw new InvalidTest("bad-backend", [
      `the program has done its work without a call through --backend ${name}`,
      hasConnected
        ? "It has connected there, but calls count only from its first record on. For MongoDB, add directConnection=true to the URL."
        : `It must take the address from $${name}, and --service must not set that variable.`,
    ]);
  }
}

/** Says why a program that has connected has met no record. */
export async function explainIdleness(stage: TestStage, view: ClientView): Promise<string[]> {
  const counts = await stage.cluster.countRecords();
  const filled = [...counts.keys()].filter((topic) => counts.get(topic) !== 0);
  const skipped = filled.find((topic) => view.fetchedTopics.has(topic));
  if (skipped !== undefined) {
    return [
      `the program starts at the end of ${skipped}, so it has skipped its input`,
      "It would also lose whatever arrives while it is down. Let it start from a group's offsets, or from its own.",
    ];
  }
  const finding = "the program has connected, but has neither received nor sent a record";
  if (filled.length > 0 && view.fetchedTopics.size > 0) {
    const read = [...view.fetchedTopics].join(", ");
    return [finding, `It reads ${read}, but --setup has appended to ${filled.join(", ")}.`];
  }
  return [
    finding,
    filled.length > 0
      ? `It must read ${filled.join(" or ")}, where --setup has appended.`
      : "--setup must append its input through $KAFKA_BOOTSTRAP_SERVERS.",
    "The program must not log in with SASL. If it is only slow, raise --patience.",
  ];
}

/** Warns of a risk that the test cannot show, because Cairn's replicas lose no appended record. */
export function warningsAboutAcks({ instances }: Supervisor): string[] {
  return instances
    .flatMap(({ proxy }) => [...proxy.view.weakAcks])
    .map(
      ([topic, acks]) =>
        `The program appends to ${topic} with acks=${acks}. Kafka can lose such records when a broker fails, and this test cannot show that. Set acks=all.`,
    );
}

export function warningsAboutGroups(
  { joined, consumed, committed }: ClientView,
  counts: ReadonlyMap<string, number>,
): string[] {
  const hasInput = (group: string): boolean =>
    [...(consumed.get(group) ?? counts.keys())].some((topic) => counts.get(topic));
  return [...joined]
    .filter((group) => hasInput(group) && !committed.has(group))
    .map(
      (group) =>
        `The group ${group} has committed no offset, so no fault can strike a commit. Unless the program stores its own offsets, each restart reads everything again. If it commits rarely, raise --patience.`,
    );
}

/** A named topic that is unused, next to one that was created on first use, is likely a typo. */
export function warningsAboutTopics(
  { options }: TestStage,
  { fetchedTopics }: ClientView,
  counts: ReadonlyMap<string, number>,
): string[] {
  const named = Object.keys(options.topics);
  const unused = named.filter((topic) => !counts.get(topic) && !fetchedTopics.has(topic));
  const unnamed = [...counts.keys()].filter((topic) => !named.includes(topic));
  if (unused.length === 0 || unnamed.length === 0) return [];
  return [
    `Nobody has used ${unused.join(", ")} of --topic, while the test has created ${unnamed.join(", ")} on first use.`,
  ];
}
