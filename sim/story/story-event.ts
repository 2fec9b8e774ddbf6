// An event of a run's story, as the command, the picture, the page and trace files get it.

import type { NodeId } from "../../src/core/base/ids.ts";
import type { Computer } from "../observe/observer.ts";

/**
 * The kinds of events. `glyph` stands for one in the table of `--verbose`. `weight` is 1 for a change,
 * 2 for a fault, and 3 for a turning point of the run.
 */
export const STORY_KINDS = {
  start: { glyph: "+", weight: 1 },
  crash: { glyph: "x", weight: 2 },
  stop: { glyph: "-", weight: 2 },
  pause: { glyph: "=", weight: 2 },
  resume: { glyph: ".", weight: 1 },
  cut: { glyph: "|", weight: 2 },
  mend: { glyph: ".", weight: 1 },
  rot: { glyph: "~", weight: 2 },
  damage: { glyph: "~", weight: 2 },
  "write-lost": { glyph: "~", weight: 2 },
  "disk-replaced": { glyph: "~", weight: 2 },
  "disk-lost": { glyph: "-", weight: 2 },
  /** Any other fault. */
  fault: { glyph: "!", weight: 2 },
  /** A node has found or repaired damage. */
  finding: { glyph: ".", weight: 1 },
  /** What the plan has or will do. */
  note: { glyph: ".", weight: 1 },
  heal: { glyph: ".", weight: 3 },
  recover: { glyph: ".", weight: 3 },
} as const;

export interface StoryEvent {
  readonly kind: keyof typeof STORY_KINDS;
  /** The subject of `words`. Null if they are a whole sentence. */
  readonly node: Pick<Computer, "name" | "place"> | null;
  /** The narrator corrects them if a pause turns out to be the first of many. */
  words: string;
  /** True if a later event has shown that this one is not worth a line. */
  isVoid?: boolean;
  /** A second sentence, for readers of the page. */
  readonly more?: string;
  /** True for what every run has, such as the first starts. */
  readonly isRoutine?: boolean;
  /** Replaces the glyph of its kind. */
  readonly glyph?: string;
  /** The nodes that an event without a subject concerns. */
  readonly actors?: readonly NodeId[];
  /** For a fault that ends by itself, without an event. */
  readonly end?: { readonly at: number; readonly words: string };
  /** What the page writes below the node meanwhile. */
  readonly label?: string;
}

/** The words with their subject. */
export function phrase({ node }: StoryEvent, words: string): string {
  return node === null ? words : `${node.name} ${words}`;
}

/** The event in one line, for readers who get no line for its end. */
export function describeStoryEvent(event: StoryEvent): string {
  const until = event.end === undefined ? "" : `, until ${(event.end.at / 1e6).toFixed(3)} s`;
  return phrase(event, event.words) + until;
}
