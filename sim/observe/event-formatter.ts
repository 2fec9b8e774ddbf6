// Describes every event of a run in one line. Comparisons of runs and trace files use these lines;
// sim/observe/trace.ts has a shorter form for people.

import type { DiskOperation, DiskResult } from "../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import type { Instant, NodeId } from "../../src/core/base/ids.ts";
import type { Stopped } from "../../src/core/node/protocol.ts";
import type { Lane } from "../../src/core/ports/network.ts";
import { describeMessage } from "../../src/core/raft/describe.ts";
import type { RaftMessage, RaftStatus } from "../../src/core/raft/protocol.ts";
import type { Answer, ClientRequest } from "../cluster/requests.ts";
import type { CrashKind, CrashLoss } from "../world/disk-view.ts";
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
}

export class EventFormatter implements Observer {
  readonly #tell: (formatted: FormattedEvent) => void;
  readonly #seen = new Map<NodeId, RaftStatus>();
  #stage: Stage | null = null;

  /** `tell` is called for each event. */
  constructor(tell: (formatted: FormattedEvent) => void) {
    this.#tell = tell;
  }

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  nodeStarted({ name, life }: Computer): void {
    this.#say(name, "start", `starts, life ${life}`);
  }

  nodeCrashed({ name }: Computer, kind: CrashKind, loss: CrashLoss): void {
    const { lostBytes, tornWrites, lostNames } = loss;
    const lost = `${lostBytes} bytes lost, ${tornWrites} writes torn, ${lostNames} names undone`;
    this.#say(name, "crash", `${kind === "power" ? "loses its power" : "crashes"}: ${lost}`);
    this.#seen.delete(name);
  }

  nodeStopped({ name }: Computer, how: Stopped): void {
    this.#say(name, "stop", how.kind === "clean" ? "stops" : `stops by itself: ${how.why}`);
    this.#seen.delete(name);
  }

  nodePaused({ name }: Computer): void {
    this.#say(name, "pause", "is paused");
  }

  nodeResumed({ name }: Computer): void {
    this.#say(name, "resume", "resumes");
  }

  diskLost({ name }: Computer): void {
    this.#say(name, "disk-lost", "stays down: its disk is damaged");
  }

  diskReplaced({ name }: Computer, ageMs: number | null): void {
    const what = ageMs === null ? "empty" : `back in its state of ${ageMs} ms ago`;
    this.#say(name, "disk-replaced", `its disk is ${what}`);
  }

  writeLost({ name }: Computer, how: string): void {
    this.#say(name, "write-lost", `its disk loses a write: ${how}`);
  }

  bitsRotted({ name }: Computer, bits: number): void {
    this.#say(name, "rot", `${bits} bits flip on its disk`);
  }

  pathsCut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    this.#say(null, "cut", `${from.join(" ")} ${isBothWays ? "<-x->" : "-x->"} ${to.join(" ")}`);
  }

  pathsMended(from: readonly NodeId[], to: readonly NodeId[]): void {
    this.#say(null, "mend", `${from.join(" ")} and ${to.join(" ")}`);
  }

  healed(): void {
    this.#say(null, "heal", "all mishaps are over");
  }

  afterTurn({ name, raft }: Computer): void {
    const before = this.#seen.get(name) ?? null;
    if (raft === null || raft === before) return;
    this.#seen.set(name, raft);
    const changes = describeChanges(before, raft);
    if (changes.length > 0) this.#say(name, "turn", changes.join(", "));
  }

  operationSubmitted({ name }: Computer, operation: DiskOperation): void {
    this.#say(name, "disk-submit", describeOperation(operation));
  }

  operationCompleted({ name }: Computer, operation: DiskOperation, result: DiskResult): void {
    const how = result.kind === "failed" ? `failed, ${result.code}` : "done";
    this.#say(name, "disk-done", `${describeOperation(operation)}: ${how}`);
  }

  frameSent(
    { name }: Computer,
    to: NodeId,
    lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message === null) this.#say(name, "send-frame", `${frame.length} bytes to ${to}, ${lane}`);
    else this.#say(name, "send", `to ${to}: ${describeMessage(message)}`, message);
  }

  frameTaken({ name }: Computer, from: NodeId, message: RaftMessage | null): void {
    if (message === null) this.#say(name, "take-frame", `a frame from ${from}`);
    else this.#say(name, "take", `from ${from}: ${describeMessage(message)}`, message);
  }

  offered({ name }: Computer, request: ClientRequest): void {
    this.#say(name, "request", `${request.kind} #${request.requestId}`);
  }

  answered({ name }: Computer, answer: Answer): void {
    const what = answer.kind === "fault" ? `fault ${answer.fault.code}` : answer.kind;
    this.#say(name, "answer", `${what} #${answer.requestId}`);
  }

  #say(node: NodeId | null, kind: string, what: string, message?: RaftMessage): void {
    const at = this.#stage?.now ?? (0 as Instant);
    this.#tell({ at, node, kind, what, ...(message === undefined ? {} : { message }) });
  }
}

/** What a turn changed in the state of Raft. */
function describeChanges(before: RaftStatus | null, now: RaftStatus): string[] {
  const changes: string[] = [];
  const isNew = (name: "term" | "role" | "leader" | "lastIndex" | "durableIndex" | "commitIndex") =>
    before === null || before[name] !== now[name];
  if (isNew("term")) changes.push(`term ${now.term}`);
  if (isNew("role")) changes.push(now.role);
  if (isNew("leader")) changes.push(`leader ${now.leader ?? "unknown"}`);
  if (isNew("lastIndex")) changes.push(`last ${now.lastIndex}`);
  if (isNew("durableIndex")) changes.push(`durable ${now.durableIndex}`);
  if (isNew("commitIndex")) changes.push(`commit ${now.commitIndex}`);
  return changes;
}

function describeOperation(operation: DiskOperation): string {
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
    default:
      return "file" in operation
        ? `${operation.kind} ${id} ${operation.file}`
        : `${operation.kind} ${id}`;
  }
}

/** For example `  12.345678 s  n1  take      from n0: append-request ...`. */
export function describeFormatted({ at, node, kind, what }: FormattedEvent): string {
  const time = (at / 1_000_000).toFixed(6).padStart(11);
  return `${time}  ${(node ?? "-").padEnd(3)} ${kind.padEnd(11)} ${what}`;
}
