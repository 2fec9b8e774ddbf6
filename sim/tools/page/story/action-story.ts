// Tells the actions of the user, and says so if one has had no effect.

import type { UserAction } from "../actions.ts";
import type { Caption, RunTimeline } from "../timeline.ts";

const NO_FAULT = "the node is down, or the plan allows no fault at this moment";

/** The words for each action, and why it may do nothing. Null: its effect comes later. */
const WORDS: Readonly<Record<UserAction["kind"], readonly [did: string, idle: string | null]>> = {
  append: ["append a record", null],
  heal: ["heal everything", "no fault lasts that could be ended"],
  end: ["end the faults", null],
  crash: ["crash NODE", NO_FAULT],
  power: ["cut the power of NODE", NO_FAULT],
  start: ["let NODE run again", "it runs already, or another fault keeps it down"],
  freeze: ["freeze NODE", NO_FAULT],
  slow: ["slow down the disk of NODE", NO_FAULT],
  hang: ["make the disk of NODE hang", NO_FAULT],
  corrupt: [
    "flip a bit in a record on the disk of NODE, and have a client read there",
    "the simulator does only such damage as a cluster can survive",
  ],
  isolate: ["isolate NODE", NO_FAULT],
  add: ["ask the leader to add NODE", null],
  remove: ["ask the leader to remove NODE", null],
  lead: ["ask the leader to hand over to NODE", null],
  cut: ["cut the link between NODE and PEER", NO_FAULT],
  "cut-one-way": ["drop the messages from NODE to PEER", NO_FAULT],
};

/** The explanations of the timeline, with a sentence before the effects of each action. */
export function tellActions(
  { explanations, names, endsAt }: RunTimeline,
  actions: readonly UserAction[],
): Caption[] {
  const eventful = new Set(explanations.flatMap(({ at, weight }) => (weight > 0 ? at : [])));
  const told = actions.map((action): Caption => {
    const at = action.atMs * 1000;
    const [did, idle] = WORDS[action.kind];
    const what = did
      .replace("NODE", "node" in action ? (names[action.node] ?? "") : "")
      .replace("PEER", "to" in action ? (names[action.to] ?? "") : "");
    const effect = idle === null || eventful.has(at) ? "" : ` Nothing changes: ${idle}.`;
    return { at, node: null, sentence: `You ${what}.${effect}`, weight: 1 };
  });
  return [...told.filter(({ at }) => at <= endsAt), ...explanations].sort((a, b) => a.at - b.at);
}
