// What one reader got, from the start of each partition.

import type { Written } from "./ledger.ts";
import { nameOf, type Place, placesOf, type TopicName } from "./topics.ts";

export interface Row {
  readonly offset: number;
  readonly record: Written;
}

export interface Part extends Place {
  readonly rows: Row[];
  /** The reader has passed all offsets before this one. Null if nothing is known to be complete. */
  end: number | null;
}

export interface View {
  readonly name: string;
  readonly parts: ReadonlyMap<string, Part>;
  readonly beganMs: number;
  /** Infinite for a reader that follows the topics. */
  endedMs: number;
  /** The records that were acknowledged before this time must lie before the end. */
  readonly dueMs: number;
  /** All writers and the pipeline had finished. */
  readonly isFinal: boolean;
  readonly tempWriter: string;
}

export function emptyParts(topics: readonly TopicName[]): Map<string, Part> {
  const places = topics.flatMap(placesOf);
  return new Map(places.map((place) => [nameOf(place), { ...place, rows: [], end: null }]));
}

export function partOf(view: View, place: Place): Part {
  const part = view.parts.get(nameOf(place));
  if (part === undefined) throw new Error(`${view.name} has not read ${nameOf(place)}`);
  return part;
}

export function recordsIn(view: View, topic?: TopicName): Written[] {
  return [...view.parts.values()]
    .filter((part) => topic === undefined || part.topic === topic)
    .flatMap(({ rows }) => rows.map(({ record }) => record));
}
