// The actions of a user on the page, and their form in its address.

/** All times are whole simulated milliseconds. */
export type UserAction =
  | { readonly kind: "append"; readonly atMs: number }
  | { readonly kind: "heal"; readonly atMs: number }
  | { readonly kind: "end"; readonly atMs: number }
  | { readonly kind: NodeAction; readonly atMs: number; readonly node: number }
  | {
      readonly kind: LinkAction;
      readonly atMs: number;
      readonly node: number;
      readonly to: number;
    };

const NODE_ACTIONS = [
  "crash",
  "power",
  "start",
  "freeze",
  "slow",
  "hang",
  "corrupt",
  "isolate",
  "add",
  "remove",
  "lead",
] as const;
const LINK_ACTIONS = ["cut", "cut-one-way"] as const;
export type NodeAction = (typeof NODE_ACTIONS)[number];
export type LinkAction = (typeof LINK_ACTIONS)[number];

/** For example `4200crash1_4950cut0-2_6000heal`. */
export function encodeActions(actions: readonly UserAction[]): string {
  return actions
    .map((action) => {
      const node = "node" in action ? action.node : "";
      const to = "to" in action ? `-${action.to}` : "";
      return `${action.atMs}${action.kind}${node}${to}`;
    })
    .join("_");
}

/** Stops at the first part that is no action or is out of order, and returns that as `rest`. */
export function decodeActions(text: string): { actions: UserAction[]; rest: string | null } {
  const actions: UserAction[] = [];
  for (const part of text.split("_")) {
    const action = decodeAction(part);
    const isValid = action !== null && encodeActions([action]) === part;
    if (!isValid || action.atMs < (actions.at(-1)?.atMs ?? 0)) return { actions, rest: part };
    actions.push(action);
  }
  return { actions, rest: null };
}

function decodeAction(part: string): UserAction | null {
  const [, at = "", kind = "", from, to] =
    /^(\d{1,9})([a-z-]*[a-z])(\d)?(?:-(\d))?$/.exec(part) ?? [];
  const [atMs, node] = [Number(at), Number(from)];
  if (kind === "append" || kind === "heal" || kind === "end") return { kind, atMs };
  const link = LINK_ACTIONS.find((known) => known === kind);
  if (link !== undefined) return { kind: link, atMs, node, to: Number(to) };
  const known = NODE_ACTIONS.find((one) => one === kind);
  return known === undefined ? null : { kind: known, atMs, node };
}
