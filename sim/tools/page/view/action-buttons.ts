// The buttons for actions on a node.

import type { NodeState, Timeline } from "../timeline.ts";
import type { UserAction } from "../user-actions.ts";
import { html } from "./dom.ts";

/** An action without its time. */
export type NewAction = UserAction extends infer T
  ? T extends UserAction
    ? Omit<T, "atMs">
    : never
  : never;

interface Choice {
  readonly label: string;
  readonly hint: string;
  readonly action: NewAction;
}

/** A change of this text means that other buttons are needed. */
export function keyOfButtons(
  timeline: Timeline,
  states: readonly NodeState[],
  selected: number | null,
): string {
  const state = selected === null ? undefined : states[selected];
  if (state === undefined) return "";
  return `${timeline.names.join()} ${selected} ${groupOf(state)} ${state.condition === "leader"}`;
}

function groupOf({ condition }: NodeState): "down" | "outside" | "member" {
  if (condition === "down" || condition === "paused" || condition === "lost") return "down";
  return condition === "outside" ? "outside" : "member";
}

export function makeButtons(
  timeline: Timeline,
  states: readonly NodeState[],
  selected: number,
  act: (action: NewAction) => void,
): HTMLElement[] {
  const state = states[selected];
  if (state === undefined) return [];
  return choicesFor(timeline, state, selected).map(({ label, hint, action }) => {
    const button = html("button", { type: "button", title: hint }, label);
    button.addEventListener("click", () => act(action));
    return button;
  });
}

function choicesFor(timeline: Timeline, state: NodeState, node: number): Choice[] {
  const group = groupOf(state);
  if (group === "down") {
    const label = state.condition === "paused" ? "Let it go on" : "Start it again";
    return [{ label, hint: "It goes on with what its disk has", action: { kind: "start", node } }];
  }
  const faults: Choice[] = [
    { label: "Crash", hint: "The process ends at once", action: { kind: "crash", node } },
    { label: "Cut the power", hint: "What is not synced is lost", action: { kind: "power", node } },
    {
      label: "Freeze",
      hint: "The process does not run for a while",
      action: { kind: "freeze", node },
    },
    {
      label: "Slow disk",
      hint: "Each operation takes 50 times as long",
      action: { kind: "slow", node },
    },
    { label: "Flip a bit", hint: "On its disk, at rest", action: { kind: "corrupt", node } },
    { label: "Isolate", hint: "Cut all its links", action: { kind: "isolate", node } },
  ];
  if (group === "outside")
    return [
      { label: "Add to the cluster", hint: "As a voter", action: { kind: "add", node } },
      ...faults,
    ];
  const links = timeline.names.flatMap((name, to): Choice[] => {
    if (to === node) return [];
    return [
      { label: `Cut link to ${name}`, hint: "Both ways", action: { kind: "cut", node, to } },
      {
        label: `Drop messages to ${name}`,
        hint: "One way",
        action: { kind: "cut-one-way", node, to },
      },
    ];
  });
  const requests: Choice[] = [
    { label: "Remove", hint: "From the members", action: { kind: "remove", node } },
  ];
  if (state.condition !== "leader")
    requests.unshift({
      label: "Make it leader",
      hint: "Transfer leadership",
      action: { kind: "lead", node },
    });
  return [...faults, ...links, ...requests];
}
