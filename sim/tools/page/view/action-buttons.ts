// The buttons for actions on a node, and on the whole cluster.

import type { UserAction } from "../actions.ts";
import type { NodeState, RunTimeline } from "../timeline.ts";
import { byId, html, set, write } from "./dom.ts";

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

/** The actions that go into the first row, which a phone keeps on the screen. */
const FIRST_ROW = /^(start|crash|power|freeze|slow|corrupt|isolate)$/;

export class ActionButtons {
  readonly #act: (action: NewAction) => void;
  /** Changes when other buttons are needed. */
  #key = "";
  /** Why no action is possible; null if they are. */
  #refusal: string | null = null;

  constructor(act: (action: NewAction) => void) {
    this.#act = (action) => {
      if (this.#refusal === null) act(action);
    };
    for (const [id, kind] of [
      ["append", "append"],
      ["heal", "heal"],
      ["finish", "end"],
    ] as const)
      byId(id).addEventListener("click", () => this.#act({ kind }));
  }

  /** Lasts until the next `draw`. The buttons keep their focus, so that the arrow keys go on working. */
  disable(refusal: string | null): void {
    this.#refusal = refusal;
    write(byId("refusal"), refusal ?? "");
    for (const button of document.querySelectorAll("#actions button, #more button, .act"))
      set(button, "aria-disabled", refusal === null ? null : "true");
  }

  draw(
    timeline: RunTimeline,
    at: number,
    states: readonly NodeState[],
    selected: number | null,
  ): void {
    const state = selected === null ? undefined : states[selected];
    const choices = state === undefined ? [] : choicesFor(timeline, state, selected as number);
    const isLost = state?.condition === "lost";
    const key = `${selected} ${isLost} ${choices.map(({ label }) => label)}`;
    if (key !== this.#key) {
      this.#key = key;
      this.#replace(
        choices,
        isLost ? "Its disk is damaged, so it cannot start." : "No node is picked.",
      );
      write(
        byId("picked"),
        selected === null ? "Pick a node" : `Do to ${timeline.names[selected]}`,
      );
    }
    this.disable(findRefusal(timeline, at));
  }

  #replace(choices: readonly Choice[], without: string): void {
    const [first, more] = [byId("actions"), byId("more")];
    const focused = document.activeElement;
    const hadFocus = first.contains(focused) || more.contains(focused);
    for (const row of [first, more]) row.replaceChildren();
    const buttons = choices.map(({ label, hint, action }) => {
      const button = html("button", { type: "button", title: hint }, label);
      button.addEventListener("click", () => this.#act(action));
      (FIRST_ROW.test(action.kind) ? first : more).append(button);
      return button;
    });
    if (buttons.length === 0) first.append(html("p", {}, without));
    // Somebody who uses the keyboard stays on the same button, or gets the one that undoes it.
    const same = buttons.find(({ textContent }) => textContent === focused?.textContent);
    if (hadFocus) (same ?? buttons[0] ?? byId("play")).focus({ preventScroll: true });
  }
}

/** An action takes place in the next millisecond. */
function findRefusal({ faultsEndAt = 0, ending, endsAt }: RunTimeline, at: number): string | null {
  const next = (Math.floor(at / 1000) + 1) * 1000;
  if (faultsEndAt <= 1000)
    return "This plan leaves no time for faults. To act, choose another cluster.";
  if (next >= faultsEndAt)
    return `The faults end at ${(faultsEndAt / 1e6).toFixed(2)} s. To act, go back to before that, or begin again.`;
  return ending !== null && next > endsAt
    ? "The run has ended. To act, go back, or begin again."
    : null;
}

function choicesFor(timeline: RunTimeline, state: NodeState, node: number): Choice[] {
  if (state.condition === "lost") return [];
  if (state.condition === "down" || state.condition === "paused") {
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
    {
      label: "Flip a bit",
      hint: "In a record on its disk, which a client then reads",
      action: { kind: "corrupt", node },
    },
    { label: "Isolate", hint: "Cut all its links", action: { kind: "isolate", node } },
  ];
  if (state.condition === "outside")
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
