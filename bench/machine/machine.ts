// `npm run bench -- machine`: a replicated counter in three processes, on Cairn and on hashicorp/raft with
// BoltDB, in turns. Both fsync, neither has TLS, and commands have 16 bytes. Callers run in the leader's
// process, except where Cairn's run in a follower's, which hashicorp/raft does not offer.

import { fileURLToPath } from "node:url";
import { projectFile } from "../../src/adapters/project-files.ts";
import { buildPeer } from "../programs.ts";
import { inBlock, type Row, row, type Size } from "../row.ts";
import { measureLargeMachine } from "./large-machine.ts";
import { LineCluster, type LineMember } from "./members.ts";

export const MACHINE_PARTS = { calls: measureCalls, large: measureLargeMachine };

const LOADS = [
  ["command", 1, "leader"],
  ["command", 64, "leader"],
  ["command", 1024, "leader"],
  ["read", 1, "leader"],
  ["read", 256, "leader"],
  ["command", 1, "follower"],
  ["command", 1024, "follower"],
  ["read", 256, "follower"],
] as const;
const WARM_UP = ["command 1 3000", "command 256 2000", "read 1 2000", "read 256 500"];
const ROUND_MS = 500;
const PEER = "hashicorp/raft";

export async function runMachineBench(size: Size, only: readonly string[] | null): Promise<Row[]> {
  const rows: Row[] = [];
  for (const [name, measure] of Object.entries(MACHINE_PARTS)) {
    if (only !== null && !only.includes(name)) continue;
    process.stderr.write(`${name} ...\n`);
    rows.push(...(await measure(size)));
  }
  return rows;
}

async function measureCalls(size: Size): Promise<Row[]> {
  const tool = buildPeer("hashicorp", "github.com/hashicorp/raft", ".");
  if (tool.kind === "none") throw new Error(tool.why);
  const program = fileURLToPath(projectFile("dist/bench/machine/counter-member.js"));
  await using cairn = await LineCluster.start(process.execPath, program);
  await using peer = await LineCluster.start(tool.program);
  const [leader, peerLeader] = [await cairn.leader(), await peer.leader()];
  const members = { leader, follower: cairn.members.find((each) => each !== leader) as LineMember };
  for (const load of WARM_UP)
    for (const member of [...Object.values(members), peerLeader]) await member.ask(load);
  const rows: Row[] = [];
  for (const [what, callers, place] of LOADS) {
    const rate = async (member: LineMember) =>
      Number.parseFloat(await member.ask(`${what} ${callers} ${ROUND_MS}`));
    const name = `${what}s, ${callers} at once${place === "leader" ? "" : ", on a follower"}`;
    const rounds: Row[] = [];
    for (let left = size === "quick" ? 3 : 7; left > 0; left--)
      rounds.push(
        row("machine", name, await rate(members[place]), "/s", PEER, await rate(peerLeader)),
      );
    const ratios = rounds
      .sort((a, b) => Number(a.ratio) - Number(b.ratio))
      .map(({ ratio }) => Number(ratio));
    rows.push({
      ...(rounds[rounds.length >> 1] as Row),
      ratioRange: [Math.min(...ratios), Math.max(...ratios)],
    });
  }
  return inBlock("calls", rows, [`${PEER} ${tool.version}`]);
}
