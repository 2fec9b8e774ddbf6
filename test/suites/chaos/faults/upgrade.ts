// The steps of an upgrade and of its way back, as in docs/operate/upgrading.md.

import { say } from "../findings.ts";
import type { Build, Setup } from "../options.ts";
import type { NodeName } from "../rig/addresses.ts";
import type { Version } from "../rig/agents.ts";
import { bounce, readFrom, type Turn } from "./fault.ts";

const FINISH = ["upgrade", "finish", "--yes", "--json"];

function releaseOf({ released }: Setup): Build {
  if (released === null) throw new Error("this step needs --upgrade-from");
  return released;
}

/** What the cluster is founded with. */
export function oldVersion(setup: Setup): Version {
  return { build: releaseOf(setup) };
}

async function install(turn: Turn, node: NodeName, version: Version): Promise<void> {
  const { cluster, agents } = turn;
  const [other] = cluster.others(node);
  if (other !== undefined && (await cluster.leader()) === node) await cluster.makeLeader(other);
  agents.versions.set(node, version);
  await bounce(turn, [node], { signal: "SIGTERM" });
  await cluster.catchUp(turn.span.name);
}

/** The leader comes last. */
async function installOnAll(turn: Turn, version: Version): Promise<void> {
  const leader = await turn.cluster.leader();
  for (const node of [...turn.cluster.others(leader), leader]) await install(turn, node, version);
  await readFrom(turn, turn.node);
}

export async function upgradeOne(turn: Turn): Promise<void> {
  await install(turn, "n1", { build: turn.setup.current });
  await readFrom(turn, "n1");
}

export async function downgradeOne(turn: Turn): Promise<void> {
  await install(turn, "n1", oldVersion(turn.setup));
  await readFrom(turn, "n1");
}

export function upgradeAll(turn: Turn): Promise<void> {
  return installOnAll(turn, { build: turn.setup.current });
}

export function downgradeAll(turn: Turn): Promise<void> {
  return installOnAll(turn, oldVersion(turn.setup));
}

export async function finishTooEarly({ setup, cluster, findings }: Turn): Promise<void> {
  if (releaseOf(setup).featureLevelMax >= setup.current.featureLevelMax)
    return say("   the release has the highest feature level");
  const { isOk, output } = await cluster.command(FINISH);
  if (isOk) findings.wrong("upgrade", `it was finished despite old members: ${output}`);
  else say(`   ${output}`);
}

export async function finishUpgrade(turn: Turn): Promise<void> {
  const output = await turn.cluster.insist(FINISH);
  const level = Number(/"featureLevel":(\d+)/.exec(output)?.[1]);
  say(`   the feature level is ${level}`);
  if (level !== turn.setup.current.featureLevelMax) turn.findings.wrong("upgrade", output);
  await readFrom(turn, turn.node);
}

/** A release with the new level must still work. Another must refuse, and leave the data whole. */
export async function downgradeAfterFinish(turn: Turn): Promise<void> {
  const { setup, agents, cluster, node, findings } = turn;
  const build = releaseOf(setup);
  if (build.featureLevelMax >= setup.current.featureLevelMax) {
    await installOnAll(turn, { build });
    return upgradeAll(turn);
  }
  const meanwhile = async () => {
    agents.versions.set(node, { build });
    const refusal = await agents.refusalOf(node, () => cluster.isReady(node));
    agents.versions.delete(node);
    if (refusal === null) findings.wrong("upgrade", "the release runs above its feature level");
    else say(`   the release says: ${refusal}`);
  };
  await bounce(turn, [node], { signal: "SIGTERM", meanwhile });
  await readFrom(turn, node);
}
