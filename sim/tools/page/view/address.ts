// What the page shows, as the part of its address behind the "#". A link repeats the run exactly.

import { DEFAULT_PROFILE } from "../../../plan/profiles.ts";
import type { RunSource } from "../engine.ts";
import { decodeActions, encodeActions, type UserAction } from "../user-actions.ts";

export interface PageState {
  readonly source: RunSource;
  readonly actions: readonly UserAction[];
  /** The name of the bug in the engine. */
  readonly bug: string | null;
  /** The time to begin at, in simulated milliseconds. */
  readonly atMs: number;
}

export const FIRST_PAGE: PageState = {
  source: { kind: "playground", seed: "1", nodes: 3 },
  actions: [],
  bug: null,
  atMs: 0,
};

export function encodeAddress({ source, actions, bug, atMs }: PageState): string {
  // No address can hold recordings.
  if (source.kind === "recordings") return "";
  const parts = new URLSearchParams();
  if (source.kind === "plan") parts.set("plan", JSON.stringify(JSON.parse(source.text)));
  else parts.set("seed", source.seed);
  if (source.kind === "playground") parts.set("nodes", String(source.nodes));
  if (source.kind === "seed") parts.set("profile", source.profile);
  if (bug !== null) parts.set("bug", bug);
  if (actions.length > 0) parts.set("do", encodeActions(actions));
  if (atMs > 0) parts.set("at", String(atMs));
  return parts.toString();
}

export function decodeAddress(address: string): PageState {
  const parts = new URLSearchParams(address.replace(/^#/, ""));
  const source = sourceOf(parts);
  if (source === null) return FIRST_PAGE;
  const at = Number(parts.get("at") ?? 0);
  return {
    source,
    actions: decodeActions(parts.get("do") ?? ""),
    bug: parts.get("bug"),
    atMs: Number.isFinite(at) && at > 0 ? at : 0,
  };
}

function sourceOf(parts: URLSearchParams): RunSource | null {
  const [plan, seed, nodes] = [parts.get("plan"), parts.get("seed"), Number(parts.get("nodes"))];
  if (plan !== null) return { kind: "plan", text: plan };
  if (seed === null) return null;
  if (nodes >= 1 && nodes <= 6) return { kind: "playground", seed, nodes: Math.floor(nodes) };
  // The engine refuses a profile that does not exist.
  const profile = (parts.get("profile") ?? DEFAULT_PROFILE) as Extract<
    RunSource,
    { kind: "seed" }
  >["profile"];
  return { kind: "seed", seed, profile };
}
