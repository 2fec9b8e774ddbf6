// Recognises the most dangerous moments for a crash from outside a node: a vote is durable but not
// sent, the first commit of a term, a new segment, or a truncation.

import { type DiskOperation, isReadOnly } from "../../src/core/base/disk.ts";
import type { LogIndex, Term } from "../../src/core/base/ids.ts";
import { isJoint, nameOf } from "../../src/core/entries/cluster-members.ts";
import type { CrashMoment } from "../plan/plan.ts";
import type { Computer } from "./observer.ts";

/** Names of files that show what an operation is for (src/core/log/format/file-names.ts). */
const HARD_STATE_FILE = "hard-state";
const STORE_SUFFIX = ".store";
const TEMPORARY_SUFFIX = ".tmp";
const INCOMING_SUFFIX = ".incoming";
const INSTALL_SUFFIX = ".install";
const CHECKPOINT_SUFFIX = ".checkpoint";

/** A leader that has not committed anything in its term yet. */
interface Leadership {
  readonly life: number;
  readonly term: Term;
  readonly commitIndex: LogIndex;
  hasCommitted: boolean;
}

export class MomentDetector {
  readonly #led = new Map<Computer, Leadership>();
  readonly #ends = new Map<Computer, { readonly life: number; readonly lastIndex: LogIndex }>();
  /** Nodes that are truncating their logs. */
  readonly #cutting = new Set<Computer>();
  /** The life in which a computer installs a snapshot, until the last operation for it. */
  readonly #installing = new Map<Computer, { readonly life: number; isNamed: boolean }>();

  /** The moment that a node reached in its last turn. */
  afterTurn(node: Computer): CrashMoment | null {
    this.#lookForCut(node);
    const { raft, life } = node;
    if (raft?.role !== "leader") return null;
    const { term, commitIndex } = raft;
    const led = this.#led.get(node);
    if (led?.life !== life || led.term !== term) {
      this.#led.set(node, { life, term, commitIndex, hasCommitted: false });
      return null;
    }
    // A leader commits nothing before an entry of its own term.
    if (led.hasCommitted) return isJoint(raft.membership) ? "joint" : null;
    if (commitIndex === led.commitIndex) return null;
    led.hasCommitted = true;
    return "first-commit";
  }

  /** The moment that a disk reached with an operation. Its node does not know yet. */
  applied(node: Computer, operation: DiskOperation): CrashMoment | null {
    if (this.#isInstalling(node, operation)) return "install";
    const file = "file" in operation ? operation.file : "";
    switch (operation.kind) {
      case "sync": {
        const votedFor = node.raft?.votedFor ?? null;
        const isVote = file === HARD_STATE_FILE && votedFor !== null;
        if (isVote && nameOf(votedFor) !== node.name) return "vote-durable";
        return isCheckpoint(file) ? "checkpoint" : null;
      }
      case "create":
        if (isCheckpoint(file)) return "checkpoint";
        return file.endsWith(STORE_SUFFIX) ? "segment-roll" : null;
      case "write-at":
        if (isCheckpoint(file)) return "checkpoint";
        if (!file.endsWith(STORE_SUFFIX)) return null;
        return this.#cutting.delete(node) ? "truncation" : null;
      case "rename":
        return isCheckpoint(operation.from) ? "checkpoint" : null;
      case "unlink":
        return file.endsWith(STORE_SUFFIX) ? "trim" : null;
      default:
        return null;
    }
  }

  /**
   * Whether the operation belongs to an installation: it writes the file in which a checkpoint is
   * received, or comes between the renaming of this file and the sync that makes its final name
   * durable.
   */
  #isInstalling(node: Computer, operation: DiskOperation): boolean {
    const { life } = node;
    const begins = operation.kind === "rename" && isIncoming(operation.from);
    // After a crash the next life continues, and reads the file first.
    const goesOn = operation.kind === "read-at" && operation.file.endsWith(INSTALL_SUFFIX);
    if (begins || goesOn) this.#installing.set(node, { life, isNamed: false });
    if ("file" in operation && isIncoming(operation.file)) return !isReadOnly(operation);
    const installing = this.#installing.get(node);
    if (installing === undefined || installing.life !== life || goesOn) return false;
    if (operation.kind === "rename" && operation.from.endsWith(INSTALL_SUFFIX))
      installing.isNamed = true;
    if (operation.kind === "sync-dir" && installing.isNamed) this.#installing.delete(node);
    return !isReadOnly(operation);
  }

  #lookForCut(node: Computer): void {
    const { raft, life } = node;
    if (raft === null) return;
    const end = this.#ends.get(node);
    if (end?.life !== life) this.#cutting.delete(node);
    else if (raft.lastIndex < end.lastIndex) this.#cutting.add(node);
    this.#ends.set(node, { life, lastIndex: raft.lastIndex });
  }
}

function isIncoming(file: string): boolean {
  return file.endsWith(INCOMING_SUFFIX);
}

/** A checkpoint that gets its final name. */
function isCheckpoint(file: string): boolean {
  return file.endsWith(CHECKPOINT_SUFFIX + TEMPORARY_SUFFIX);
}
