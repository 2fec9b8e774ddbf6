// The guided first minute: the next step follows from what the reader has done, and what is shown.

import type { UserAction } from "../actions.ts";
import type { NodeState } from "../timeline.ts";

/** What to do next, after these actions. A reader who goes another way is left alone. */
export function guideOf(
  done: readonly UserAction[],
  names: readonly string[],
  states: readonly NodeState[],
): string {
  const leader = names[states.findIndex(({ condition }) => condition === "leader")];
  const down = names[states.findIndex(({ condition }) => condition === "down")];
  const path = done.flatMap(({ kind }) => (kind === "append" ? [] : kind)).join();
  if (names.length < 3) return "";
  if (path === "") {
    return leader === undefined
      ? "The arc around a node is its election timer. When it runs out, the node asks for votes."
      : `1 of 4. ${leader} leads. Its messages reset the arcs, which are election timers. Pick ${leader} and press Crash.`;
  }
  if (path === "crash" && down !== undefined) {
    const hasMajority =
      states.filter((each) => each.isVoter && each.condition !== "down").length > names.length / 2;
    if (leader === undefined && !hasMajority)
      return `The others have not joined yet, so they cannot elect a leader. Pick ${down} and start it again.`;
    return leader === undefined
      ? "2 of 4. Nothing resets the timers now. The remaining nodes are a majority, and elect a leader."
      : `3 of 4. ${leader} commits records without ${down}. Pick ${down} and start it again.`;
  }
  if (path !== "crash,start") return "";
  return "4 of 4. Watch its log catch up below. Then check all promises, or choose a bug under Break it.";
}
