// A staging cluster that runs on snapshots of all disks. It has a network of its own and the store of
// the original. Checkers see only what it deletes.

import type { RequestId } from "../../src/core/base/ids.ts";
import { Prng } from "../../src/core/base/prng.ts";
import { controlDraft } from "../../src/core/entries/control.ts";
import type { Control } from "../../src/core/entries/entry.ts";
import { Digest } from "../observe/digest.ts";
import { RunObservers } from "../observe/observers.ts";
import type { PlannedFault } from "../plan/plan.ts";
import { SimNetwork } from "../world/sim-network.ts";
import { type ComputerParts, membersOf, SimComputer } from "./computer.ts";
import type { FaultParts } from "./disk-faults.ts";
import { NODE_FRAMES } from "./node-frames.ts";

type Planned = Extract<PlannedFault, { kind: "cluster-copy" }>;

const OPERATOR_MICROS = 700_000;
/**
 * From an undetected copy, Guarantees protect only an original whose leader renews its claim. In the plans,
 * a renewal may be 12 s late. So a bounded plan stops the copy once the original has lacked one this long.
 */
const LEADERLESS_MICROS_MAX = 10_000_000;

/** Returns what stops the copy. */
export function startClusterCopy(
  original: FaultParts,
  { restartMs, isDetected = false }: Planned,
): () => void {
  const { timeline } = original;
  const parts = partsOfCopy(original);
  const computers = original.computers.map(({ place, disk }) => {
    const computer = new SimComputer(place, parts);
    computer.disk.replace(disk.durableImage());
    computer.isRolledBack = isDetected;
    parts.network.reuse(computer.address, computer.name);
    return computer;
  });
  const stop = (): void => {
    for (const computer of computers) computer.takeAway();
  };
  let requests = 0;
  let committed = 0;
  let leaderlessMicros = 0;
  const operate = (): void => {
    const working = original.computers.find(
      ({ raft }) =>
        raft?.role === "leader" &&
        (raft.commitIndex > committed || raft.commitIndex === raft.lastIndex),
    );
    if (working === undefined) leaderlessMicros += OPERATOR_MICROS;
    committed = working?.raft?.commitIndex ?? committed;
    if (original.plan.bounded && !isDetected && leaderlessMicros > LEADERLESS_MICROS_MAX) stop();
    const leader = computers.find(({ raft }) => raft?.role === "leader");
    for (const control of leader === undefined ? [] : changesFor(leader)) {
      const draft = controlDraft(control, (leader as SimComputer).wall);
      leader?.offer({
        kind: "append",
        requestId: ++requests as RequestId,
        draft,
        expectedEndOffset: null,
      });
    }
    if (computers.some(({ isLost }) => !isLost)) timeline.after(OPERATOR_MICROS, operate);
  };
  for (const computer of computers) {
    computer.start();
    if (restartMs !== null)
      timeline.after(restartMs * 1000, () => computer.crashFor("process", 20));
  }
  operate();
  return stop;
}

function changesFor({ host }: SimComputer): Control[] {
  const topics = host?.topicMetrics().topics.filter(({ offloadedBytes }) => offloadedBytes > 0);
  return (topics ?? []).flatMap(({ name }): Control[] => [
    { kind: "settings", changes: { "offload-keep-ms": 1000 } },
    { kind: "topic", change: { kind: "delete", name } },
  ]);
}

function partsOfCopy({ plan, timeline, store }: FaultParts): ComputerParts {
  const prng = new Prng(plan.seed).fork("sim.cluster-copy");
  const network = new SimNetwork(
    timeline,
    plan.network,
    prng.fork("network"),
    () => null,
    NODE_FRAMES,
  );
  network.calm();
  const ignore = () => undefined;
  return {
    plan,
    timeline,
    network,
    prng,
    digest: new Digest(),
    members: membersOf(plan),
    observers: new RunObservers([], plan.options.batchBytesMax),
    gossip: null,
    store: store && { plug: (user) => store.plug({ ...user, isOfCopy: true }) },
    machineOf: () => null,
    starts: ignore,
    answered: ignore,
    effect: ignore,
    reachedCrashPoint: ignore,
    wentDown: ignore,
    tookTurn: ignore,
    disputed: ignore,
    stopped: (computer) => computer.retire(),
  };
}
