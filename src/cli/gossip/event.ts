// `cairn event`: sends a user event to all members by gossip, or shows the events and queries that
// one member receives.

import { stopperOf } from "../../client/abort-signals.ts";
import { CairnError, type WatchMessage } from "../../client/client.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { Output, printNote, printResult } from "../../terminal/terminal.ts";
import { connectTo, describeCairnError, findTarget, withClient } from "../connect.ts";
import type { OutputFlags } from "../hints.ts";
import { payloadFields, shownPayload } from "./gossip-text.ts";

export interface EventFlags extends OutputFlags {
  readonly watch?: boolean;
  readonly coalesce?: boolean;
}

export async function runEvent(
  name: string | undefined,
  payload: string | undefined,
  flags: EventFlags,
): Promise<void> {
  if (flags.watch === true) {
    if (name === undefined) return watch(flags);
    throw new CommandError("--watch takes no NAME", EXIT.usage);
  }
  if (name === undefined)
    throw new CommandError("NAME: missing; give the event a name", EXIT.usage);
  const { coalesce = true } = flags;
  const bytes = Buffer.from(payload ?? "");
  await withClient(findTarget(flags), {}, (client) =>
    client.sendEvent({ name, payload: bytes, coalesce }),
  );
  await printResult(flags, { event: name, bytes: bytes.length, coalesce }, `event ${name} sent`);
}

/** Runs until Ctrl-C or until the member stops. */
async function watch(flags: EventFlags): Promise<void> {
  const target = findTarget(flags);
  const interrupted = stopperOf(undefined, ["SIGINT", "SIGTERM"]);
  const output = new Output();
  const signal = AbortSignal.any([interrupted.signal, output.closed]);
  const client = connectTo(target, {});
  try {
    for await (const message of client.watchEvents({ signal })) {
      if (message.kind === "begun") printNote(`events and queries that ${message.name} receives:`);
      const line = flags.json === true ? jsonOf(message) : lineOf(message);
      if (line !== null) await output.line(line);
    }
  } catch (error) {
    if (!signal.aborted) {
      throw error instanceof CairnError ? describeCairnError(error, target) : error;
    }
  } finally {
    client.destroy();
  }
  output.closed.throwIfAborted();
}

/** Null for a kind that this version does not know. */
export function lineOf(message: WatchMessage): string | null {
  const { kind, name, payload, from, time, coalesced, missed } = message;
  const text = `${name}${payload.length === 0 ? "" : `: ${shownPayload(payload)}`}`;
  if (kind === "event") return `event t${time}${coalesced ? ", coalesced" : ""}: ${text}`;
  if (kind === "query") return `query from ${from === "" ? "unknown" : from}: ${text}`;
  if (kind === "missed") return `${missed} more were dropped because they arrived too fast`;
  return null;
}

export function jsonOf(message: WatchMessage): string | null {
  const { kind, name, payload, from, time, coalesced, missed } = message;
  const at = new Date().toISOString();
  if (kind === "event") {
    return JSON.stringify({ at, kind, name, ...payloadFields(payload), time, coalesced });
  }
  if (kind === "query") return JSON.stringify({ at, kind, name, ...payloadFields(payload), from });
  return kind === "missed" ? JSON.stringify({ at, kind, missed }) : null;
}
