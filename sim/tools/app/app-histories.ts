// The histories that a simulated program records. Their calls go into the story, and the run checks
// them when the program has ended.

import { HistoryRecorder, type HistoryRecorderOptions } from "../linearizability/history.ts";
import { hasReturned, type SequentialModel } from "../linearizability/model.ts";
import { CURRENT } from "./process.ts";
import type { AppStory } from "./story/story.ts";

export type HistoryBreakage =
  | { readonly code: "not-linearizable"; readonly cause: string; readonly svg: string | null }
  | { readonly code: "unknown"; readonly cause: string }
  /** The model has thrown. */
  | { readonly code: "threw"; readonly cause: unknown };

export class AppHistories {
  readonly #story: AppStory;
  readonly #all: Pick<HistoryRecorder<unknown, unknown>, "calls" | "check">[] = [];

  constructor(story: AppStory) {
    this.#story = story;
  }

  record<State, Input, Result>(
    model: SequentialModel<State, Input, Result>,
    options: HistoryRecorderOptions = {},
  ): HistoryRecorder<Input, Result> {
    const story = this.#story;
    const caller = (): string => CURRENT.getStore()?.name ?? "main";
    const tell = (what: string): void => {
      story.step(`${caller()} ${what}`);
      story.printed(`${caller()} ${what}`);
    };
    const history = new HistoryRecorder(model, options, { nowMs: () => story.nowMs, caller, tell });
    this.#all.push(history);
    return history;
  }

  /** After faults, a history in which no call has returned is no mistake of the test. */
  check(hadFaults: boolean): HistoryBreakage | null {
    for (const history of this.#all) {
      if (hadFaults && !history.calls.some(hasReturned)) continue;
      try {
        const { verdict, explanation, svg } = history.check();
        if (verdict === "unknown") return { code: "unknown", cause: explanation };
        if (verdict === "fail")
          return { code: "not-linearizable", cause: `${explanation} Times are in ms.`, svg };
      } catch (cause) {
        return { code: "threw", cause };
      }
    }
    return null;
  }
}
