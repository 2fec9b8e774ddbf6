// `cairn admin`: changes the members, the leader and the start of the log.

import { splitAddress } from "../agent/config/member-names.ts";
import { type CairnClient, CairnError, type MembershipChange } from "../client/client.ts";
import { helpersOf } from "../client/groups/group-helpers.ts";
import { grouped } from "../core/base/encoding/counts.ts";
import { FEATURE_LEVEL_MAX } from "../core/base/features.ts";
import { DEFAULT_TOPIC } from "../core/entries/topics.ts";
import { type ConfirmFlags, warnAndAsk } from "../terminal/confirm.ts";
import { predictTrim } from "../terminal/effects/deletions.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { ProgressBar, printResult, Rate } from "../terminal/terminal.ts";
import { findTarget, type Target, withClient, withLeader } from "./connect.ts";
import { printEffects } from "./effects.ts";
import { type OutputFlags, type PlaceFlags, placeFlagsOf } from "./hints.ts";
import { checkListeners, predictVoterLoss } from "./voter-checks.ts";

/** A change of one member. */
type MemberChange = Exclude<MembershipChange, { kind: "set" }>;

const SHOW_EVERY_MS = 500;
/** The leader gives up a stalled change after 30 s, and says why. A call must outlast that. */
const CALL_TIMEOUT_MS = 45_000;
/** Ten minutes in all. */
const CALLS_MAX = 14;

/** Repeats the call while the leader is still at work. One long call would also wait for a cluster that is down. */
export async function awaitChange(
  client: Pick<CairnClient, "changeMembership">,
  change: MemberChange,
): Promise<void> {
  for (let calls = 1; ; calls++) {
    try {
      return await client.changeMembership(change);
    } catch (error) {
      const isPending = error instanceof CairnError && error.code === "deadline-exceeded";
      if (!isPending || calls === CALLS_MAX) throw error;
    }
  }
}

/** Makes the change and shows the member's replication lag meanwhile. */
async function makeChange(
  change: MemberChange,
  done: string,
  flags: OutputFlags & ConfirmFlags,
): Promise<void> {
  const target = findTarget(flags);
  await checkChange(target, change, flags);
  await withClient(target, { timeoutMs: CALL_TIMEOUT_MS }, async (client) => {
    const changed = awaitChange(client, change);
    const stopShowing = showLag(client, change.kind === "replace" ? change.withName : change.name);
    try {
      await changed;
    } finally {
      stopShowing();
    }
  });
  await printResult(flags, change, done);
}

async function checkChange(
  target: Target,
  change: MemberChange,
  flags: ConfirmFlags,
): Promise<void> {
  switch (change.kind) {
    case "add":
      return change.asVoter ? checkListeners(target, change.name, change.address) : undefined;
    case "replace":
      return checkListeners(target, change.withName, change.withAddress);
    case "promote":
      return checkListeners(target, change.name);
    default:
      if (flags.yes !== true) await warnAndAsk(await predictVoterLoss(target, change.name), flags);
  }
}

/** Shows the member's lag regularly. Returns a function that stops it. */
function showLag(client: CairnClient, name: string): () => void {
  const progress = new ProgressBar("waiting", null);
  const begun = new Rate();
  let isAsking = false;
  const show = async () => {
    const { members } = await client.status();
    const member = members.find((each) => each.name === name);
    // Only the leader knows the lag of others, and another member may have answered.
    if (member !== undefined && member.lag === null) return;
    const behind =
      member === undefined
        ? "replication lag unknown"
        : `${grouped(member.lag ?? 0)} entries behind`;
    progress.update(0, `${name}: ${behind}, ${Math.round(begun.seconds)} s`);
  };
  const timer = setInterval(() => {
    if (isAsking) return;
    isAsking = true;
    // A failed request is repeated. If the change fails, it reports the error itself.
    void show()
      .catch(() => undefined)
      .finally(() => {
        isAsking = false;
      });
  }, SHOW_EVERY_MS);
  return () => {
    clearInterval(timer);
    progress.stop();
  };
}

export interface AddFlags extends OutputFlags {
  readonly learner?: boolean;
}

export function runAdd(name: string, address: string, flags: AddFlags): Promise<void> {
  const asVoter = flags.learner !== true;
  checkAddress(address);
  const done = `${name} at ${address} is a ${asVoter ? "voter" : "learner"} now`;
  return makeChange({ kind: "add", name, address, asVoter }, done, flags);
}

export function runReplace(
  names: readonly [name: string, withName: string, withAddress: string],
  flags: OutputFlags,
): Promise<void> {
  const [name, withName, withAddress] = names;
  checkAddress(withAddress);
  const done = `${withName} at ${withAddress} has replaced ${name}`;
  return makeChange({ kind: "replace", name, withName, withAddress }, done, flags);
}

const BY_NAME = {
  remove: "is not a member any more",
  promote: "is a voter now",
  demote: "is a learner now",
} as const;

export function runByName(
  kind: keyof typeof BY_NAME,
  name: string,
  flags: OutputFlags & ConfirmFlags,
): Promise<void> {
  return makeChange({ kind, name }, `${name} ${BY_NAME[kind]}`, flags);
}

export async function runTransfer(name: string | undefined, flags: OutputFlags): Promise<void> {
  const target = findTarget(flags);
  const to = name === undefined ? {} : { to: name };
  await withClient(target, {}, (client) => client.transferLeadership(to));
  const done = name === undefined ? "another voter leads now" : `${name} leads now`;
  await printResult(flags, { kind: "transfer", ...to }, done);
}

function checkAddress(address: string): void {
  if (splitAddress(address) !== null) return;
  throw new CommandError(`ADDRESS: expected host:port, got "${address}"`, EXIT.usage);
}

export interface TrimFlags extends OutputFlags, PlaceFlags, ConfirmFlags {}

export async function runTrim(before: string, flags: TrimFlags): Promise<void> {
  const offset = Number(before);
  if (!/^\d+$/.test(before) || !Number.isSafeInteger(offset)) {
    throw new CommandError(`BEFORE: expected an offset, got "${before}"`, EXIT.usage);
  }
  const target = findTarget(flags);
  const { topic, partition } = placeFlagsOf(flags);
  const place = partition === undefined ? {} : { partition };
  const startOffset = await withClient(target, {}, async (client) => {
    const effects = await predictTrim(client, topic ?? DEFAULT_TOPIC, partition, offset);
    if (topic !== undefined && effects.length > 0) {
      const trim = { partition: partition ?? 0, before: offset };
      // Goes on if the waiting records cannot be counted: such a cluster may need the trim most.
      effects.push(
        ...(await helpersOf(client)
          .predictRemoval({ topic, trim })
          .catch(() => [])),
      );
    }
    await warnAndAsk(effects, flags);
    if (topic === undefined) return client.trim(offset);
    const start = await client.topic(topic).trim(offset, { ...place, force: true });
    await printEffects(client, (helpers) => helpers.describeRetriesOf(topic));
    return start;
  });
  const log = topic === undefined ? "the topic default" : `partition ${partition ?? 0} of ${topic}`;
  await printResult(flags, { startOffset }, `${log} begins at offset ${grouped(startOffset)} now`);
}

export async function runFinishUpgrade(flags: OutputFlags & ConfirmFlags): Promise<void> {
  const featureLevel = await withLeader(flags, async (client) => {
    const status = await client.status();
    // Either the member or this command may be of an older release.
    const isFinished = status.featureLevel >= Math.max(status.featureLevelMax, FEATURE_LEVEL_MAX);
    if (!isFinished) await warnAndAsk(["no member can be downgraded afterwards"], flags);
    return client.finishUpgrade();
  });
  await printResult(
    flags,
    [{ featureLevel }],
    [`the upgrade is finished: the cluster is at feature level ${featureLevel}`],
  );
}
