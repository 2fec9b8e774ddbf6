// What the page shows, as the part of its address behind the "#". A link repeats the run exactly.

import { DEFAULT_PROFILE, PROFILES } from "../../plan/profiles.ts";
import { decodeActions, encodeActions, type UserAction } from "./actions.ts";
import type { RunSource } from "./engine.ts";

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

/** The seeds that the command takes. */
export const SEED_FORM = /^[0-9A-Za-z._-]+$/;
/** The page's links begin with this and end with `at`, so that any cut shows. Typed addresses need neither. */
const LINK = "link";
const PARTS = [LINK, "plan", "seed", "nodes", "profile", "bug", "do", "at"];

export function encodeAddress({ source, actions, bug, atMs }: PageState): string {
  // No address can hold recordings.
  if (source.kind === "recordings") return "";
  const parts = new URLSearchParams();
  if (bug !== null) parts.set("bug", bug);
  if (source.kind === "plan") parts.set("plan", JSON.stringify(JSON.parse(source.text)));
  else parts.set("seed", source.seed);
  if (source.kind === "playground") parts.set("nodes", String(source.nodes));
  if (source.kind === "seed") parts.set("profile", source.profile);
  if (actions.length > 0) parts.set("do", encodeActions(actions));
  parts.set("at", String(atMs));
  return `${LINK}&${parts}`;
}

/** For a bad link: what is wrong with it, and as much of it as can be shown. */
export function decodeAddress(
  address: string,
  bugs: readonly string[],
): { readonly state: PageState; readonly problem: string | null } {
  const parts = new URLSearchParams(address.replace(/^#/, ""));
  if (parts.size === 0) return { state: FIRST_PAGE, problem: null };
  const refuse = (why: string) => ({
    state: FIRST_PAGE,
    problem: `This link cannot be shown: ${why}. The page shows a new cluster instead.`,
  });
  const [source, bug] = [decodeSource(parts), parts.get("bug")];
  if (bug !== null && !bugs.includes(bug)) return refuse(`this page has no bug "${bug}"`);
  if (typeof source === "string") return refuse(source);
  const { actions, rest } = parts.has("do")
    ? decodeActions(parts.get("do") ?? "")
    : { actions: [], rest: null };
  const at = parts.get("at") ?? "0";
  const isTime = /^\d{1,9}$/.test(at);
  const state = { source, actions, bug, atMs: isTime ? Number(at) : 0 };
  const bad =
    rest ?? parts.keys().find((name) => !PARTS.includes(name)) ?? (isTime ? null : `at=${at}`);
  const lacksEnd = !parts.has("at") && (parts.has(LINK) || parts.has("do"));
  if (bad === null && !lacksEnd) return { state, problem: null };
  const problem =
    bad === null
      ? 'This link is cut off: it does not end with "&at=" and a time. The page shows what is left, which may be another run.'
      : `This link is cut off or damaged at "${bad}". The page shows what comes before that.`;
  return { state, problem };
}

/** Returns the reason if the parts name no run. */
function decodeSource(parts: URLSearchParams): RunSource | string {
  const [plan, seed, nodes] = [parts.get("plan"), parts.get("seed"), parts.get("nodes")];
  if (plan !== null)
    return isJson(plan) ? { kind: "plan", text: plan } : "its plan is cut off or damaged";
  if (seed === null || !SEED_FORM.test(seed)) return "it has no valid seed, and no plan";
  if (nodes !== null)
    return /^[1-6]$/.test(nodes)
      ? { kind: "playground", seed, nodes: Number(nodes) }
      : "it must have 1 to 6 nodes";
  const name = parts.get("profile") ?? DEFAULT_PROFILE;
  const profile = PROFILES.find((known) => known === name);
  return profile === undefined ? `there is no profile "${name}"` : { kind: "seed", seed, profile };
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
