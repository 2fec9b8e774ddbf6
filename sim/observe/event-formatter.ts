// Describes every event of a run in one line. Comparisons of runs and trace files use these lines;
// sim/observe/trace.ts has a shorter form for people.

import type { DiskOperation, DiskResult } from "../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import type { Instant, NodeId } from "../../src/core/base/ids.ts";
import type { Notice } from "../../src/core/base/notice.ts";
import { nameOf } from "../../src/core/entries/cluster-members.ts";
import { decodeMessage } from "../../src/core/node/wire/wire.ts";
import type { Lane } from "../../src/core/ports/network.ts";
import { describeMessage } from "../../src/core/raft/describe.ts";
import type { RaftMessage, RaftStatus } from "../../src/core/raft/protocol.ts";
import { describeMembership } from "../checks/raft/memberships.ts";
import type { ShortAnswer, ShortRequest } from "../cluster/requests.ts";
import { narrate } from "../story/narrator.ts";
import { describeStoryEvent } from "../story/story-event.ts";
import { describeFields } from "./format.ts";
import type { Computer, Observer, Stage } from "./observer.ts";

/** One event. */
export interface FormattedEvent {
  readonly at: Instant;
  /** The node that it belongs to; null if it concerns the whole run. */
  readonly node: NodeId | null;
  /** The kind of event, in kebab-case. */
  readonly kind: string;
  readonly what: string;
  /** For a message that was sent or received: the same object at both ends. */
  readonly message?: RaftMessage;
  /** For a request or an answer: all that it holds. */
  readonly value?: unknown;
}

export class EventFormatter implements Observer {
  readonly #tell: (formatted: FormattedEvent) => void;
  readonly #seen = new Map<NodeId, RaftStatus>();
  #stage: Stage | null = null;

  /** `tell` is called for each event. */
  constructor(tell: (formatted: FormattedEvent) => void) {
    this.#tell = tell;
    narrate(this, (event) => {
      // `noticed` has a line for every log event.
      if (event.kind === "finding") return;
      this.say(event.node?.name ?? null, event.kind, describeStoryEvent({ ...event, node: null }));
    });
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeCrashed({ name }: Computer): void {
    this.#seen.delete(name);
  }

  nodeStopped({ name }: Computer): void {
    this.#seen.delete(name);
  }

  noticed({ name }: Computer, { level, what, facts }: Notice): void {
    const kind = level === "warn" || level === "error" ? "warning" : "log";
    this.say(name, kind, describeFields({ kind: what, ...facts }));
  }

  afterTurn({ name, raft }: Computer): void {
    const before = this.#seen.get(name) ?? null;
    if (raft === null || raft === before) return;
    this.#seen.set(name, raft);
    const changes = describeChanges(before, raft);
    if (changes.length > 0) this.say(name, "turn", changes.join(", "));
  }

  operationSubmitted({ name }: Computer, operation: DiskOperation): void {
    this.say(name, "disk-submit", describeOperation(operation));
  }

  operationCompleted({ name }: Computer, operation: DiskOperation, result: DiskResult): void {
    const how = result.kind === "failed" ? `failed, ${result.code}` : "done";
    this.say(name, "disk-done", `${describeOperation(operation)}: ${how}`);
  }

  frameSent(
    { name }: Computer,
    to: NodeId,
    lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message === null) this.say(name, "send-frame", `to ${to}: ${describeFrame(frame, lane)}`);
    else this.say(name, "send", `to ${to}: ${describeMessage(message)}`, { message });
  }

  frameTaken({ name }: Computer, from: NodeId, message: RaftMessage | null): void {
    if (message === null) this.say(name, "take-frame", `a frame from ${from}`);
    else this.say(name, "take", `from ${from}: ${describeMessage(message)}`, { message });
  }

  offered({ name }: Computer, request: ShortRequest): void {
    this.say(name, "request", describeCall(request), { value: request });
  }

  answered({ name }: Computer, answer: ShortAnswer): void {
    const { kind: _, requestId: __, joined: ___, ...value } = { joined: null, ...answer };
    this.say(name, "answer", describeCall(answer), { value });
  }

  protected say(
    node: NodeId | null,
    kind: string,
    what: string,
    more?: Pick<FormattedEvent, "message" | "value">,
  ): void {
    this.#tell({ at: this.#stage?.now ?? (0 as Instant), node, kind, what, ...more });
  }
}

/** A request or an answer, with its number. */
function describeCall(call: ShortRequest | ShortAnswer): string {
  const { kind, requestId, joined: _, ...fields } = { joined: null, ...call };
  return `${kind} #${requestId} ${describeFields(fields)}`.trimEnd();
}

/** A message that is not one of Raft. */
function describeFrame(frame: FrozenBytes, lane: Lane): string {
  const decoded = decodeMessage(frame, frame.length);
  if ("message" in decoded)
    return describeFields({ kind: decoded.kind, ...(decoded.message as object) }, 1);
  return `${decoded.kind}, lane ${lane}`;
}

/** What a turn changed in the state of Raft. */
export function describeChanges(before: RaftStatus | null, now: RaftStatus): string[] {
  const changes: string[] = [];
  const isNew = (name: keyof RaftStatus) => before === null || before[name] !== now[name];
  if (isNew("term")) changes.push(`term ${now.term}`);
  if (isNew("role")) changes.push(`becomes ${now.role}`);
  if (isNew("leader") && now.role !== "leader")
    changes.push(`leader ${now.leader === null ? "unknown" : nameOf(now.leader)}`);
  if (now.votedFor !== null && (isNew("term") || isNew("votedFor")))
    changes.push(`vote for ${nameOf(now.votedFor)}`);
  if (before !== null && now.lastIndex < before.lastIndex)
    changes.push(`truncate from ${now.lastIndex + 1}`);
  if (isNew("lastIndex") || isNew("lastTerm"))
    changes.push(`last ${now.lastIndex}/t${now.lastTerm}`);
  if (isNew("durableIndex")) changes.push(`durable ${now.durableIndex}`);
  if (isNew("commitIndex")) changes.push(`commit ${now.commitIndex}`);
  if (before !== null && isNew("membership"))
    changes.push(`uses ${describeMembership(now.membership)}`);
  return changes;
}

export function describeOperation(operation: DiskOperation): string {
  const id = `#${operation.opId}`;
  switch (operation.kind) {
    case "write-at": {
      const bytes = operation.parts.reduce((sum, part) => sum + part.length, 0);
      return `write ${id} ${operation.file} at ${operation.position}, ${bytes} bytes`;
    }
    case "read-at":
      return `read ${id} ${operation.file} at ${operation.position}, ${operation.length} bytes`;
    case "rename":
      return `rename ${id} ${operation.from} to ${operation.to}`;
    case "shorten":
      return `shorten ${id} ${operation.file} to ${operation.length} bytes`;
    default:
      return "file" in operation
        ? `${operation.kind} ${id} ${operation.file}`
        : `${operation.kind} ${id}`;
  }
}

/** For example `  12.345678 s  n1  take      from n0: append-request ...`. */
export function describeFormatted({
  at,
  node,
  kind,
  what,
}: Pick<FormattedEvent, "kind" | "what"> & {
  readonly at: number;
  readonly node: string | null;
}): string {
  const time = (at / 1_000_000).toFixed(6).padStart(11);
  return `${time}  ${(node ?? "-").padEnd(3)} ${kind.padEnd(11)} ${what}`;
}
