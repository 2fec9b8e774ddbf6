// Checks that a node whose disk refused a change reports it soon, and from the next turn on sends
// nothing to its peers. It may still serve reads.

import { type DiskOperation, type DiskResult, isReadOnly } from "../../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import { RESERVE_FILE } from "../../../src/core/log/format/file-names.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";
import type { ShortAnswer } from "../../cluster/requests.ts";
import type { Computer } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";

/** Turns in which the node may not know yet. Results of the disk come before all messages. */
const TURNS_MAX = 64;

const NEED_ROOM: ReadonlySet<DiskOperation["kind"]> = new Set([
  "create",
  "write-at",
  "flush-map",
  "rename",
  "shorten",
]);

/** The disk errors in one life of a node. */
interface UncreatedFiles {
  readonly life: number;
  /** Files that could not be created on a full disk. All operations on them fail. */
  readonly files: Set<string>;
}

interface Failing {
  readonly life: number;
  /** The operation that failed. */
  readonly operation: DiskOperation["kind"];
  turnsLeft: number;
  isPoisoned: boolean;
}

export class PoisonedNodes extends Checker {
  readonly #failing = new Map<NodeId, Failing>();
  readonly #uncreated = new Map<NodeId, UncreatedFiles>();

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    if (result.kind !== "failed") {
      if (operation.kind === "create") this.#uncreatedOf(node)?.files.delete(operation.file);
      return;
    }
    if (!isChange(operation) || this.#isNoRoom(node, operation, result)) return;
    if (this.#failing.get(node.name)?.life === node.life) return;
    const { life, name } = node;
    const failing = { life, operation: operation.kind, turnsLeft: TURNS_MAX, isPoisoned: false };
    this.#failing.set(name, failing);
  }

  afterTurn(node: Computer): void {
    const failing = this.#of(node);
    if (failing === null || failing.isPoisoned || node.host === null) return;
    const { state } = node.host.status();
    failing.isPoisoned = state === "poisoned";
    const mustKnow = state === "serving" && --failing.turnsLeft === 0;
    if (!mustKnow) return;
    const says = `${node.name} still serves ${TURNS_MAX} turns later`;
    this.#found(node, `its disk refused the operation ${failing.operation}`, says);
  }

  frameSent(
    node: Computer,
    to: NodeId,
    _lane: Lane,
    _frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message !== null && this.#mustBeSilent(node))
      this.#speaks(node, `it sends ${to} an ${message.kind} of term ${message.term}`);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    if (!this.#mustBeSilent(node)) return;
    if (answer.kind === "appended") this.#speaks(node, `it acknowledges offset ${answer.offset}`);
    if (answer.kind === "tail")
      this.#speaks(node, `it says that the log ends at ${answer.endOffset}`);
  }

  /**
   * A node waits for a full disk to have room again, unless a sync reports it. A file that could
   * not be created cannot be written, synced, renamed or removed either.
   */
  #isNoRoom(
    node: Computer,
    operation: DiskOperation,
    { code }: Extract<DiskResult, { kind: "failed" }>,
  ): boolean {
    // A node that needs space removes the reserve without checking that it exists.
    if (code === "ENOENT" && fileOf(operation) === RESERVE_FILE) return true;
    if (code === "ENOENT") return this.#uncreatedOf(node)?.files.has(fileOf(operation)) === true;
    if (code !== "ENOSPC" || !NEED_ROOM.has(operation.kind)) return false;
    if (operation.kind === "create") this.#noteUncreated(node, operation.file);
    return true;
  }

  #noteUncreated(node: Computer, file: string): void {
    const uncreated = this.#uncreatedOf(node) ?? { life: node.life, files: new Set() };
    this.#uncreated.set(node.name, uncreated);
    uncreated.files.add(file);
  }

  #uncreatedOf(node: Computer): UncreatedFiles | null {
    const uncreated = this.#uncreated.get(node.name);
    return uncreated?.life === node.life ? uncreated : null;
  }

  #mustBeSilent(node: Computer): boolean {
    return this.#failing.size > 0 && this.#of(node)?.isPoisoned === true;
  }

  #speaks(node: Computer, says: string): void {
    const refused = this.#of(node)?.operation;
    this.#found(node, `${node.name} is poisoned: its disk refused ${refused}`, says);
  }

  #found(node: Computer, first: string, second: string): void {
    this.report({ property: "poison-silent", facts: [first, second], node: node.name });
  }

  #of(node: Computer): Failing | null {
    const failing = this.#failing.get(node.name);
    return failing?.life === node.life ? failing : null;
  }
}

/** The file that an operation needs; "" if it needs none. */
function fileOf(operation: DiskOperation): string {
  if ("file" in operation) return operation.file;
  return "from" in operation ? operation.from : "";
}

/** A failed mapping only costs memory, and a failed read is reported to the reader. */
function isChange({ kind }: DiskOperation): boolean {
  return !isReadOnly({ kind }) && kind !== "map";
}
