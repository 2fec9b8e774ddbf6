// The frame of a drill: a short plan that consists of a few scenes, and has no random faults. A
// scene needs many steps in the right order, or a log without the records and topics of other work.

import type { Prng } from "../../src/base/prng.ts";
import { RESPITE_MS_MAX } from "../checks/respites.ts";
import type { PlanDraft } from "./plan.ts";
import type { Request } from "./swarm-crowds.ts";
import { places } from "./swarm-mishaps.ts";

type OperationDraft = PlanDraft["operations"][number];
type MishapDraft = PlanDraft["mishaps"][number];

/** What a scene uses. Its times count from its own beginning. */
export interface Stage {
  readonly prng: Prng;
  readonly leader: number;
  /** The same in all scenes, because a cluster of three can do without one disk only. */
  readonly follower: number;
  readonly other: number;
  /** One client sends these requests, one after the other. */
  send(atMs: number, ...requests: Request[]): void;
  strike(...mishaps: MishapDraft[]): void;
}

/** Returns the time after which the cluster should be healthy again. */
export type Scene = (stage: Stage) => number;

export interface Drill {
  readonly options: NonNullable<PlanDraft["options"]>;
  readonly scenes: readonly Scene[];
}

const NODES = 3;
const FOUNDING_MS = 700;
/** The time in which the members show that they have caught up, and leadership is transferred. */
const CASTING_MS = 250;

/** The faults that most runs of a batch must meet (sim/checks/non-vacuity.ts). */
function commonFaults({ follower: node, other, send, strike }: Stage): number {
  const effect = { nth: 1, of: "write-at", edge: "after" } as const;
  send(0, { kind: "append", times: 4, everyMs: 60, bytes: 16 }, { kind: "transfer", to: other });
  for (const atMs of [0, 100])
    strike({ kind: "crash", node, how: "power", effect, atMs, downMs: 20 });
  strike({ kind: "partition", side: [node], atMs: 250, forMs: 50 });
  return 300;
}

/** The scenes in their order. A respite follows each, so that nothing hides a stuck member. */
export function withDrill(
  prng: Prng,
  draft: Pick<PlanDraft, "format" | "seed" | "options">,
  { options, scenes }: Drill,
): PlanDraft {
  const operations: OperationDraft[] = [];
  const mishaps: MishapDraft[] = [{ kind: "respite", atMs: FOUNDING_MS, isGuided: true }];
  const [follower = 0, ...others] = prng.shuffled(places(NODES));
  let client = 0;
  let endMs = FOUNDING_MS;
  for (const [nth, scene] of [...scenes, commonFaults].entries()) {
    const own = prng.fork(`scene ${nth}`);
    const [leader = 0, other = 0] = own.shuffled(others);
    const beginMs = endMs + CASTING_MS;
    const send = (atMs: number, ...requests: Request[]): void => {
      operations.push(...requests.map((each) => ({ ...each, client, atMs: beginMs + atMs })));
      client++;
    };
    const strike = (...rows: MishapDraft[]): void => {
      mishaps.push(...rows.map((row) => ({ ...row, atMs: beginMs + row.atMs })));
    };
    send(-120, { kind: "transfer", to: leader });
    const forMs = scene({ prng: own, leader, follower, other, send, strike });
    if (scene === commonFaults) break;
    endMs = beginMs + forMs;
    mishaps.push({ kind: "respite", atMs: endMs, isGuided: true, mustEnd: true });
  }
  return {
    ...draft,
    nodes: NODES,
    options: { ...draft.options, ...options },
    operations,
    mishaps,
    hasMachine: true,
    hasTrials: true,
    // The common faults strike in this time, if the last respite has ended.
    healAtMs: endMs + RESPITE_MS_MAX + 1,
  };
}
