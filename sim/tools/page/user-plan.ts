// The plan that follows from the actions of a user. They are part of the plan, so a link with them
// repeats the run exactly.

import { withoutExpectations } from "../../expected/expectations.ts";
import { BadPlan, type Plan, type PlanDraft, planOf } from "../../plan/plan.ts";
import { encodeActions, type UserAction } from "./actions.ts";

/** A fault that a person began lasts until it is healed, or until the run ends. */
export const UNTIL_HEALED_MS = 3_600_000;
/** The client that appends records on behalf of the user. */
export const OWN_CLIENT = 200;
const OPERATOR = 201;
/** Each flipped bit gets a reader with a number of its own. Later numbers are those of programs. */
const [FIRST_READER, READERS_END] = [202, 240];

/**
 * The plan for a cluster to play with. It is slow enough to watch: a message takes about
 * 25 ms, a sync 4.
 */
export function playground(seed: string, nodes: number, actions: readonly UserAction[]): PlanDraft {
  // A spare node confuses a beginner, so three nodes have one only if a link refers to it.
  const isOfSpare = (action: UserAction) =>
    ("node" in action && action.node === nodes) || ("to" in action && action.to === nodes);
  const hasSpare = nodes !== 3 || actions.some(isOfSpare);
  return {
    format: 1,
    seed,
    nodes: hasSpare ? Math.min(nodes + 1, 7) : nodes,
    founders: nodes,
    options: {
      electionTimeoutMinMs: 300,
      electionTimeoutMaxMs: 600,
      heartbeatIntervalMs: 100,
      // Reads then go to the disk, where they meet flipped bits.
      cacheBytesMax: 0,
    },
    network: { delayMinMicros: 20_000, delayMeanMicros: 5000 },
    disk: { operationMeanMicros: 200, syncMeanMicros: 4000 },
    operations: [
      { kind: "append", client: 0, atMs: 800, times: 100_000, everyMs: 400 },
      { kind: "append", client: 1, atMs: 950, times: 100_000, everyMs: 700 },
    ],
    mishaps: [],
    healAtMs: UNTIL_HEALED_MS,
  };
}

/**
 * The plan with everything that a person did. Throws BadPlan if an action does not fit the plan.
 */
export function withActions(draft: PlanDraft, actions: readonly UserAction[]): Plan {
  const operations = [...draft.operations];
  let mishaps: InjectedFault[] = [...draft.mishaps];
  let { healAtMs } = draft;
  let reader = FIRST_READER;
  for (const action of actions) {
    const { atMs } = action;
    if (atMs >= healAtMs)
      throw new BadPlan(
        `"${encodeActions([action])}" comes after the faults have ended at ${healAtMs} ms`,
      );
    if (action.kind === "end") healAtMs = atMs;
    else if (action.kind === "heal") mishaps = mishaps.map((fault) => endedAt(fault, atMs, null));
    else if (action.kind === "start")
      mishaps = mishaps.map((fault) => endedAt(fault, atMs, action.node));
    else if (action.kind === "append")
      operations.push({ kind: "append", client: OWN_CLIENT, atMs, records: 1 });
    else if (action.kind === "add" || action.kind === "remove" || action.kind === "lead")
      operations.push(requestOf(action.kind, action.node, atMs));
    else mishaps.push(plannedFaultOf(action));
    // Nobody else reads in a playground, so the damage would stay unnoticed.
    if (action.kind === "corrupt" && reader < READERS_END)
      operations.push({ kind: "stream", client: reader++, atMs: atMs + 1, node: action.node });
  }
  const changed = actions.length > 0 ? withoutExpectations(draft) : draft;
  return planOf({ ...changed, operations, mishaps, healAtMs });
}

type InjectedFault = PlanDraft["mishaps"][number];
type FaultAction = Exclude<UserAction, { kind: "append" | "heal" | "end" }>;

function requestOf(kind: string, node: number, atMs: number): PlanDraft["operations"][number] {
  if (kind === "lead") return { kind: "transfer", client: OPERATOR, atMs, to: node };
  if (kind === "add") return { kind: "add-member", client: OPERATOR, atMs, node };
  return { kind: "remove-member", client: OPERATOR, atMs, node };
}

function plannedFaultOf(action: FaultAction): InjectedFault {
  const { atMs, node } = action;
  const [forMs, downMs] = [UNTIL_HEALED_MS, UNTIL_HEALED_MS];
  switch (action.kind) {
    case "power":
      return { kind: "crash", node, how: "power", atMs, downMs };
    case "freeze":
      return { kind: "pause", node, atMs, forMs };
    case "slow":
      return { kind: "slow-disk", node, atMs, forMs, times: 50 };
    case "hang":
      return { kind: "disk-hang", node, of: "all", atMs, forMs, downMs: 0 };
    case "corrupt":
      return { kind: "bit-rot", node, file: "records", bits: 1, atMs };
    case "isolate":
      return { kind: "partition", side: [node], atMs, forMs };
    case "cut":
      return { kind: "pairs-cut", pairs: [[node, action.to]], atMs, forMs };
    case "cut-one-way":
      return { kind: "one-way", from: [node], to: [action.to], atMs, forMs };
    default:
      return { kind: "crash", node, how: "process", atMs, downMs };
  }
}

/** The faults that keep a node from running. */
const ENDED_BY_START: ReadonlySet<InjectedFault["kind"]> = new Set([
  "crash",
  "stop",
  "pause",
  "disk-hang",
]);

/**
 * The fault, if it lasts at `atMs`, ends then. With a `node`, only if it keeps this node from
 * running.
 */
function endedAt(fault: InjectedFault, atMs: number, node: number | null): InjectedFault {
  if (fault.atMs >= atMs) return fault;
  const isOurs = "node" in fault && fault.node === node && ENDED_BY_START.has(fault.kind);
  if (node !== null && !isOurs) return fault;
  const spentMs = atMs - fault.atMs;
  if ("forMs" in fault && fault.atMs + fault.forMs > atMs) return { ...fault, forMs: spentMs };
  if ("downMs" in fault && !("forMs" in fault) && fault.atMs + fault.downMs > atMs)
    return { ...fault, downMs: spentMs };
  return fault;
}
