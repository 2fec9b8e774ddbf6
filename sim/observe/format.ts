// Formats counts and operations for reports and traces.

import { plural } from "../../src/core/base/encoding/counts.ts";
import { type Draft, type EntryHead, isMarker } from "../../src/core/entries/entry.ts";
import type { PlannedTask } from "../clients/operator.ts";
import type { FaultTarget } from "../plan/plan.ts";

/** What an operator does, for example "add n3 as a voter at 1.2 s". */
export function describeTask(task: PlannedTask): string {
  const times = "times" in task ? task.times : 1;
  const at = `at ${task.atMs / 1000} s${times > 1 ? `, ${times} times` : ""}`;
  return `${describeAsked(task)} ${at}`;
}

function describeAsked(task: PlannedTask): string {
  switch (task.kind) {
    case "trim":
      return `keep the last ${plural(task.keep, "record")}`;
    case "transfer":
      return task.to === null ? "transfer leadership" : `transfer leadership to ${nodeOf(task.to)}`;
    case "add-member":
      return `add ${nodeOf(task.node)} as a ${task.asVoter ? "voter" : "learner"}`;
    case "remove-member":
      return `remove ${nodeOf(task.node)}`;
    case "promote-member":
      return `promote ${nodeOf(task.node)}`;
    case "demote-member":
      return `demote ${nodeOf(task.node)}`;
    case "replace-member":
      return `replace ${nodeOf(task.node)} by ${nodeOf(task.withNode)}`;
    case "set-members": {
      const learning = task.learners.length === 0 ? "" : `, ${namesOf(task.learners)} as learners`;
      return `make ${namesOf(task.voters)} the voters${learning}`;
    }
  }
}

function namesOf(places: readonly number[]): string {
  return places.map(nodeOf).join(" ") || "no node";
}

function nodeOf(target: FaultTarget): string {
  return target === "leader" ? "the leader" : `n${target}`;
}

/** "a, b and c". */
export function listOf(items: readonly string[]): string {
  return items.length < 2 ? items.join("") : `${items.slice(0, -1).join(", ")} and ${items.at(-1)}`;
}

/** An instant as the lists of events show it: "1.250000 s". */
export function describeInstant(micros: number): string {
  return `${(micros / 1_000_000).toFixed(6)} s`;
}

/** The lines of the error's stack. A violation has them as its last facts. */
export function framesOf(error: Error): string[] {
  return error.stack?.match(/(?<=^ {4})at .*/gm) ?? [];
}

export function isFrame(fact: string): boolean {
  return /^at .*(:\d+\)?|<anonymous>\)?)$/.test(fact);
}

const DEPTH_MAX = 3;
const ITEMS_MAX = 6;
const NUMBERS_MAX = 16;
const CHARS_MAX = 240;

/** Any value on a part of a line. It counts bytes, and shortens long lists. */
export function describeValue(value: unknown, depth = 0): string {
  if (typeof value === "string" && /\s|^$/.test(value)) return JSON.stringify(value);
  if (typeof value !== "object" || value === null) return String(value);
  if (value instanceof Uint8Array) return plural(value.length, "byte");
  if (value instanceof Map || value instanceof Set) return describeValue([...value], depth);
  if (Array.isArray(value)) {
    const items = value.map((item) => describeValue(item, depth + 1));
    const most = typeof value[0] === "number" ? NUMBERS_MAX : ITEMS_MAX;
    const left = items.length - most;
    return `[${(left > 1 ? items.toSpliced(most - 1, left, `${left} more`) : items).join(", ")}]`;
  }
  if ("bodyCrc" in value && "kind" in value) return describeEntry(value as Draft, depth);
  if (value.constructor !== Object && depth > 0) return `a ${value.constructor?.name}`;
  return depth > DEPTH_MAX ? "{…}" : `{${describeFields(value, depth)}}`;
}

/** An entry or its draft, without what only its bytes need. */
function describeEntry(entry: Draft & Partial<EntryHead>, depth: number): string {
  const { index, term, kind, count, producerId, epoch, sequence, partition, control } = entry;
  const place = index === undefined ? "" : `entry ${index}@${term}`;
  if (place !== "" && depth > 1) return place;
  const parts = [
    place,
    control === undefined ? kind : describeFields(control, depth),
    count > 0 ? `count ${count}` : "",
    partition === undefined ? "" : `partition ${describeValue(partition, depth)}`,
    producerId > 0 ? `producer ${producerId} epoch ${epoch}` : "",
    producerId > 0 && !isMarker(entry) ? `sequence ${sequence}` : "",
    entry.transaction === undefined ? "" : `transaction ${entry.transaction}`,
    entry.isCompacted === true ? "compacted" : "",
  ];
  return `{${parts.filter((part) => part !== "").join(", ")}}`;
}

/** The fields that are not empty, for example `trim, before 7, keptFrom 3`. */
export function describeFields(value: object, depth = 0): string {
  if (Array.isArray(value)) return value.length === 0 ? "" : describeValue(value, depth);
  const fields = Object.entries(value).flatMap(([name, field]) => {
    const isEmpty = field == null || field.length === 0 || typeof field === "function";
    if (isEmpty) return [];
    return name === "kind" ? `${field}` : `${name} ${describeValue(field, depth + 1)}`;
  });
  const text = fields.join(", ");
  return text.length > CHARS_MAX ? `${text.slice(0, CHARS_MAX)}…` : text;
}
