// What the parts that tell a run need of the recorder of its timeline.

import type { Computer } from "../../../observe/observer.ts";
import type { Caption, Trouble } from "../timeline.ts";

/** What the page needs of a node. Recordings of real nodes have no more. */
export type ShownNode = Pick<Computer, "name" | "place" | "life" | "isPaused"> &
  Partial<Pick<Computer, "member">>;

export interface Teller {
  /** Adds a sentence. With a node, it begins with the node's name. */
  say(node: ShownNode | null, weight: Caption["weight"], what: string): void;
  /** Adds a sentence about something that a correct node never does. */
  accuse(node: ShownNode, what: string): void;
  /** Whether the node can now exchange messages with a majority of the voters. */
  reachesMajority(node: ShownNode): boolean;
  /** Begins a trouble now. */
  mark(place: number | null, label: string): Trouble;
  /** Ends a trouble now, unless it has ended. */
  unmark(trouble: Trouble | undefined): void;
}
