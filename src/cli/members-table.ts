// Formats the output of `cairn members` as a table that fits the terminal, or 80 columns.

import { OWN_TAGS } from "../core/node/membership/candidates.ts";
import { columnsOf, fitted, paint } from "../terminal/terminal.ts";

export interface MembersTableRow {
  readonly id: string;
  readonly address: string;
  /** leader or follower. Empty for a node that only gossips. */
  readonly role: string;
  /** voter, learner, outgoing or none. Empty if unknown. */
  readonly standing: string;
  /** Entries that it does not have yet, according to the leader. Null if unknown. */
  readonly lag: number | null;
  /** How the leader sends to it: probe, pipeline or snapshot. Empty if unknown. */
  readonly replication: string;
  /** alive, leaving, left or failed. Empty if gossip does not know it. */
  readonly gossip: string;
  readonly tags: Readonly<Record<string, string>>;
  readonly answers: boolean;
  readonly ms: number | null;
}

type Stream = { readonly isTTY?: boolean; readonly columns?: number };

/** The width of role, standing, lag, gossip and answers, with their gaps. */
const REST_COLUMNS = 51;
const NAME_MIN = 6;
const NAME_MAX = 20;
const ADDRESS_MIN = 7;

/** The lines of the table, not wider than the terminal. */
export function drawMembers(rows: readonly MembersTableRow[], stream: Stream): readonly string[] {
  const columns = columnsOf(stream);
  const longest = (texts: string[], least: number) => {
    return Math.max(least, ...texts.map(({ length }) => length));
  };
  const nameWidth = Math.min(
    NAME_MAX,
    longest(
      rows.map(({ id }) => id),
      NAME_MIN,
    ),
  );
  const room = Math.max(ADDRESS_MIN, columns - REST_COLUMNS - nameWidth - 2);
  const addressWidth = Math.min(
    room,
    longest(
      rows.map(({ address }) => address),
      ADDRESS_MIN,
    ),
  );
  const place = (id: string, address: string) => {
    return `${fitted(id, nameWidth)}  ${fitted(address, addressWidth)}`;
  };
  const head = `${place("member", "address")}  role      standing  lag     gossip   answers`;
  const lines = [paint("bold", head, stream)];
  for (const row of rows) {
    lines.push(`${place(row.id, row.address)}  ${drawRest(row, stream)}`);
    const chosen = Object.entries(row.tags).filter(([name]) => !OWN_TAGS.includes(name));
    const tags = chosen.map(([name, value]) => `${name}=${value}`).join(" ");
    // Shows replication only if it is unusual.
    if (row.replication === "probe" || row.replication === "snapshot") {
      lines.push(paint("yellow", `  replication: ${row.replication}`, stream));
    }
    if (tags !== "") lines.push(paint("dim", `  ${fitted(tags, columns - 2).trimEnd()}`, stream));
  }
  return lines;
}

function drawRest(row: MembersTableRow, stream: Stream): string {
  const { role, standing, lag, gossip, answers, ms } = row;
  const shownRole = fitted(role || "-", 8);
  const shownGossip = fitted(gossip || "-", 7);
  const colour = gossip === "alive" || gossip === "" ? null : "yellow";
  const parts = [
    role === "leader" ? paint("green", shownRole, stream) : shownRole,
    fitted(standing || "-", 8),
    fitted(String(lag ?? "-"), 6),
    colour === null ? shownGossip : paint(colour, shownGossip, stream),
    drawAnswer(role, answers, ms, stream),
  ];
  return parts.join("  ");
}

/** Nodes that only gossip were not asked. */
function drawAnswer(role: string, answers: boolean, ms: number | null, stream: Stream): string {
  if (answers) return `yes, ${ms} ms`;
  return role === "" ? "-" : paint("red", "no", stream);
}
