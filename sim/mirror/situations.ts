// The situations that runs of the mirror have to reach, or they would prove little. Each is counted
// when it has happened, and not when it was drawn.

export const SITUATIONS = [
  "an instance crashes",
  "an instance is frozen",
  "an instance loses its connections",
  "an instance is overtaken by the other",
  "a late request is stored",
  "a late request is refused",
  "a leader crashes",
  "a trim passes uncopied records",
  "the mirror skips trimmed records",
  "a tombstone expires",
  "the source deletes a topic",
  "the target deletes a topic",
  "the source is restored",
  "the target is restored",
  "a topic gets a partition",
  "another program appends to the copy",
  "the mirror stops: gap",
  "the mirror stops: missed-deletions",
  "the mirror stops: source-restored",
  "a stopped topic is copied again",
  "a topic is copied whole without a stop",
] as const;

export type MirrorSituation = (typeof SITUATIONS)[number];

/** What the parts of a run tell of it. */
export interface Witness {
  /** Adds a line to the run's story. */
  tell(line: string): void;
  reach(situation: MirrorSituation): void;
}
