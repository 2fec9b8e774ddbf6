// `cairn query`: sends a query to members by gossip, and prints acks and responses as they arrive.

import { RELAY_FACTOR_MAX } from "../../api/gossip-host/membership-messages.ts";
import type { QueryMessage } from "../../client/client.ts";
import { plural } from "../../core/base/encoding/counts.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { Output } from "../../terminal/terminal.ts";
import { findTarget, withClient } from "../connect.ts";
import type { ClusterFlags } from "../hints.ts";
import { payloadFields, shownPayload } from "./gossip-text.ts";

export interface QueryFlags extends ClusterFlags {
  readonly json?: boolean;
  readonly node?: readonly string[];
  readonly tag?: readonly string[];
  /** Seconds. */
  readonly timeout?: string;
  readonly ack?: boolean;
  readonly relayFactor?: string;
}

const TIMEOUT_SECONDS_MAX = 3600;

/** The exit code is 1 if no member acked or answered, or not every one that --node names. */
export async function runQuery(
  name: string,
  payload: string | undefined,
  flags: QueryFlags,
): Promise<void> {
  const query = {
    name,
    payload: Buffer.from(payload ?? ""),
    nodes: flags.node ?? [],
    tags: tagsOf(flags.tag ?? []),
    timeoutMs: timeoutMsOf(flags.timeout),
    ack: flags.ack ?? true,
    relayFactor: relayFactorOf(flags.relayFactor),
  };
  const output = new Output();
  const replied = new Set<string>();
  await withClient(findTarget(flags), {}, async (client) => {
    for await (const message of client.query(query)) {
      if (message.kind === "ack" || message.kind === "answer") replied.add(message.from);
      const line = flags.json === true ? jsonOf(message) : lineOf(message);
      if (line !== null) await output.line(line);
    }
  });
  await output.flush();
  const silent = query.nodes.filter((node) => !replied.has(node));
  if (silent.length > 0) throw new CommandError(`no reply from ${silent.join(", ")}`);
  if (replied.size === 0) process.exitCode = EXIT.failed;
}

/** Null for a kind that this version does not know. */
export function lineOf(message: QueryMessage): string | null {
  const { from } = message;
  if (message.kind === "begun")
    return `query sent; waiting ${message.timeoutMs / 1000} s for responses`;
  if (message.kind === "ack") return `ack from ${from}`;
  if (message.kind === "answer") return `response from ${from}: ${shownPayload(message.payload)}`;
  if (message.kind !== "ended") return null;
  const { acks, answers, duplicates } = message;
  const doubled = duplicates === 0 ? "" : `, ${plural(duplicates, "duplicate")}`;
  return `${plural(acks, "ack")}, ${plural(answers, "response")}${doubled}`;
}

export function jsonOf(message: QueryMessage): string | null {
  const { kind, from, payload, timeoutMs, acks, answers, duplicates } = message;
  if (kind === "begun") return JSON.stringify({ kind, timeoutMs });
  if (kind === "ack") return JSON.stringify({ kind, from });
  if (kind === "answer") return JSON.stringify({ kind, from, ...payloadFields(payload) });
  return kind === "ended" ? JSON.stringify({ kind, acks, answers, duplicates }) : null;
}

function tagsOf(pairs: readonly string[]): Record<string, string> {
  const tags = new Map<string, string>();
  for (const pair of pairs) {
    const at = pair.indexOf("=");
    if (at < 1) throw new CommandError(`--tag: expected NAME=REGEX, got "${pair}"`, EXIT.usage);
    tags.set(pair.slice(0, at), pair.slice(at + 1));
  }
  return Object.fromEntries(tags);
}

function timeoutMsOf(text: string | undefined): number {
  if (text === undefined) return 0;
  const ms = Math.round(Number(text) * 1000);
  if (text.trim() === "" || !(ms >= 1 && ms <= TIMEOUT_SECONDS_MAX * 1000)) {
    const expected = `expected seconds up to ${TIMEOUT_SECONDS_MAX}`;
    throw new CommandError(`--timeout: ${expected}, got "${text}"`, EXIT.usage);
  }
  return ms;
}

function relayFactorOf(text = "0"): number {
  if (/^\d{1,3}$/.test(text) && Number(text) <= RELAY_FACTOR_MAX) return Number(text);
  const expected = `expected 0 to ${RELAY_FACTOR_MAX}`;
  throw new CommandError(`--relay-factor: ${expected}, got "${text}"`, EXIT.usage);
}
