// Checks that a node finds damage only where its disk has some. A node repairs much by itself: it
// rebuilds an index, or gets an entry or a snapshot again. That would hide code which writes or
// reads the wrong bytes.

import type { DiskOperation, DiskResult } from "../../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../../src/core/base/encoding/bytes.ts";
import { type Fault, isFault } from "../../../src/core/base/faults.ts";
import type { NodeId } from "../../../src/core/base/ids.ts";
import type { Notice } from "../../../src/core/base/notice.ts";
import {
  baseOfIndex,
  indexOfCheckpoint,
  storeFile,
} from "../../../src/core/log/format/file-names.ts";
import type { LogStatus } from "../../../src/core/log/protocol.ts";
import type { Stopped } from "../../../src/core/node/protocol.ts";
import { WRONG_FRAME } from "../../../src/core/node/repair/entry-repair.ts";
import { isFrameType } from "../../../src/core/node/wire/frame-wire.ts";
import { decodeMessage } from "../../../src/core/node/wire/wire.ts";
import type { Lane } from "../../../src/core/ports/network.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer, Stage } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import { OBJECT_PREFIX } from "../retention/stored-objects.ts";

/** Events that only a damaged disk explains. */
const COMPLAINTS: ReadonlySet<string> = new Set([
  "log-has-holes",
  "snapshot-broken",
  "archive-damaged",
]);

const WRONG_NAME = /ENOENT|EEXIST/;

/** One life of a node. */
interface Life {
  /** An operation has failed. */
  hasFailed: boolean;
  /** It has failed with another error than that of a full disk. */
  hasError: boolean;
  /** Stores that it has created. Their caches are not those that a crash left. */
  readonly created: Set<string>;
  /** The node has synced an index or read a checkpoint since its status was read. */
  mayHaveRepaired: boolean;
  /** The corrupt entries that it has reported, unless the disk has changed since. */
  known: LogStatus["corrupt"];
  /** Fetches that it has accepted since that report. */
  readonly fetches: Set<number>;
}

export class ReportedDamage extends Checker {
  readonly #lives = new Map<Computer, Life>();
  /** Nodes whose disks may hold other bytes than were written. */
  readonly #damaged = new Set<Computer>();
  /** Whether some disk of the plan returns wrong bytes now and then. */
  #mayMisread = false;

  override attach(stage: Stage): void {
    super.attach(stage);
    this.#mayMisread = stage.plan.mishaps.some((fault) => {
      return fault.kind === "disk-error" && fault.error === "misread";
    });
  }

  nodeStarted(node: Computer): void {
    const [created, fetches] = [new Set<string>(), new Set<number>()];
    this.#lives.set(node, {
      hasFailed: false,
      hasError: false,
      created,
      mayHaveRepaired: false,
      known: [],
      fetches,
    });
  }

  bitsRotted(node: Computer): void {
    this.diskTampered(node);
  }

  writeLost(node: Computer): void {
    this.diskTampered(node);
  }

  entryForged(node: Computer): void {
    this.diskTampered(node);
  }

  diskCopied(node: Computer): void {
    this.diskTampered(node);
  }

  diskReplaced(node: Computer, ageMs: number | null): void {
    if (ageMs !== null) this.diskTampered(node);
  }

  diskTampered(node: Computer): void {
    this.#damaged.add(node);
    this.#forgetCorrupt(node);
  }

  #forgetCorrupt(node: Computer): void {
    const life = this.#lives.get(node);
    if (life === undefined) return;
    life.known = [];
    life.fetches.clear();
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    const life = this.#lives.get(node);
    if (life === undefined) return;
    life.hasError ||= result.kind === "failed" && result.code === "EIO";
    if (result.kind === "failed" && result.code !== "ENOENT") {
      life.hasFailed = true;
      // A sync that fails loses data, which only a later life may notice.
      if (operation.kind.startsWith("sync")) this.#damaged.add(node);
    } else if (operation.kind === "create") life.created.add(operation.file);
    else if (operation.kind === "sync" && baseOfIndex(operation.file) !== null)
      life.mayHaveRepaired = true;
    else if (operation.kind === "read-at" && indexOfCheckpoint(operation.file) !== null)
      life.mayHaveRepaired = true;
    // The entries of a copy are at other positions.
    else if (operation.kind === "rename" && life.known.some(({ file }) => file === operation.to))
      this.#forgetCorrupt(node);
  }

  afterTurn(node: Computer): void {
    const life = this.#lives.get(node);
    if (life?.mayHaveRepaired !== true) return;
    life.mayHaveRepaired = false;
    const { lastRebuilt: base = null, droppedCheckpoints = 0 } = node.host?.log() ?? {};
    if (droppedCheckpoints > 0) this.#checkDamaged(node, "takes a checkpoint for corrupt");
    if (base === null || !life.created.has(storeFile(base))) return;
    this.#checkDamaged(node, `rebuilds the index of ${storeFile(base)}`);
  }

  noticed(node: Computer, { what, facts }: Notice): void {
    const life = this.#lives.get(node);
    if (life === undefined) return;
    if (what === "disk-poisoned") this.#checkFailed(node, String(facts["fault"]));
    // A checkpoint is verified before it is sent, but bits may flip while its parts are read.
    const isFromDamaged =
      what === "snapshot-broken" &&
      [...this.#damaged].some(({ raft }) => raft !== null && raft.self === facts["from"]);
    if (COMPLAINTS.has(what) && !isFromDamaged) this.#checkDamaged(node, `reports ${what}`);
    const why = what === "peer-message-dropped" ? String(facts["why"]) : "";
    if (why.startsWith(WRONG_FRAME))
      this.#report(node, `ignores a peer's reply: ${why}`, "peers send only committed entries");
    if (what !== "log-has-holes" && what !== "holes-filled") return;
    life.fetches.clear();
    life.known = node.host?.log().corrupt ?? [];
  }

  /** The receiver cannot tell a frame that left damaged from one that the network damaged. */
  frameSent(from: Computer, to: NodeId, _lane: Lane, frame: FrozenBytes): void {
    if (!isFrameType(frame[1] ?? 0) || decodeMessage(frame, 0).kind !== "malformed") return;
    this.#report(from, `sends ${to} a damaged frame`, "peers send only intact entries");
  }

  offered(node: Computer, request: ShortRequest): void {
    if (request.kind !== "fetch" && request.kind !== "fetch-partitions") return;
    const life = this.#lives.get(node);
    if (life !== undefined && life.known.length > 0) life.fetches.add(request.requestId);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    if (answer.kind === "fault") this.#refused(node, answer.requestId, answer.fault);
    for (const { result } of answer.kind === "fetched-partitions" ? answer.parts : [])
      if (isFault(result)) this.#refused(node, answer.requestId, result);
  }

  #refused(node: Computer, requestId: number, fault: Fault): void {
    // retention/stored-objects.ts checks what is said about objects.
    if (fault.code !== "damaged" || fault.file.startsWith(OBJECT_PREFIX)) return;
    const { file, position } = fault;
    const refusal = `refuses a request because ${file} is damaged at ${position}`;
    this.#checkDamaged(node, refusal);
    const life = this.#lives.get(node);
    if (life?.fetches.has(requestId) !== true || this.#mayMisread) return;
    if (!life.known.some((each) => each.file === file && each.position === position)) return;
    this.#report(node, refusal, "it knew of that corrupt entry, so a read must end before it");
  }

  nodeStopped(node: Computer, how: Stopped): void {
    if (how.kind === "failed" && WRONG_NAME.test(how.why)) this.#checkFailed(node, how.why);
  }

  /**
   * A node that gives up its disk is restarted, and nothing else shows that it was wrong about a
   * name, or did not wait for room.
   */
  #checkFailed(node: Computer, why: string): void {
    if (this.#lives.get(node)?.hasError !== false || this.#damaged.has(node)) return;
    if (node.disk.hasMisread || node.disk.hasLied) return;
    this.#report(node, `gives up its disk: ${why}`, "its disk has had no error");
  }

  #checkDamaged(node: Computer, what: string): void {
    if (this.#mayMisread || this.#damaged.has(node) || node.disk.hasLied) return;
    if (this.#lives.get(node)?.hasFailed === true) return;
    this.#report(node, what, "its disk returns everything as it was written");
  }

  #report({ name }: Computer, what: string, why: string): void {
    const facts = [`${name} ${what}`, why];
    this.stage.report({ property: "damage-real", facts, node: name, at: this.stage.now });
  }
}
