// Checks the object store against the committed log. An object that an entry lists is in the store,
// has exactly the committed frames with their outcomes, and was read by a second voter. It is deleted
// only when it has been dead for the grace, and a reader hears that it is damaged only if it is.
// trims.ts checks that local copies stay until then.

import { type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { Fault } from "../../../src/core/base/faults.ts";
import type { LogIndex, NodeId, PartitionId, RequestId } from "../../../src/core/base/ids.ts";
import { type Entry, isMarker } from "../../../src/core/entries/entry.ts";
import { decodeBlock, decodeDirectory } from "../../../src/core/offload/object-format.ts";
import { SHORT_READ } from "../../../src/core/offload/object-reads.ts";
import type { StoreOperation, StoreResult } from "../../../src/core/ports/object-store.ts";
import type { ShortAnswer, ShortRequest } from "../../cluster/requests.ts";
import type { Computer, Stage } from "../../observe/observer.ts";
import { mayFoundAgain } from "../../plan/plan.ts";
import { nameOf } from "../../world/server.ts";
import { isClaim, SIM_KEY_ID } from "../../world/sim-store.ts";
import { byPartition } from "../answers/fetch-parts.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { isSameHead, printOf } from "../raft/lineage.ts";
import type { ModelObject, Span } from "../state/offload-model.ts";
import { describePartition, isAborted, type PartitionModel } from "../state/topic-model.ts";

/** How a fault names an object. */
export const OBJECT_PREFIX = "the offloaded object ";

/** What the store has seen of an object. */
interface Written {
  /** As it was written, whatever a fault has done to it since. */
  readonly bytes: FrozenBytes;
  readonly by: NodeId;
  /** Another node has read its last byte, and that was intact. */
  isReadByOther: boolean;
  isDeleted: boolean;
}

/** A frame of an object, and whether its block says that it is aborted. */
interface StoredFrame {
  readonly entry: Entry;
  readonly isAborted: boolean;
}

export class StoredObjects extends Checker {
  readonly #truth: GroundTruth;
  readonly #written = new Map<string, Written>();
  readonly #fetches = new Map<RequestId, ShortRequest>();
  /** When each entry was first known to be committed, in ms. */
  readonly #committedAtMs: number[] = [0];
  #checked = 0;
  #wasAlone = false;

  constructor(truth: GroundTruth) {
    super();
    this.#truth = truth;
  }

  override attach(stage: Stage): void {
    super.attach(stage);
    // The store begins with the objects of old data.
    for (const [name, { bytes }] of stage.plan.oldData ? (stage.store?.objects ?? []) : [])
      this.#written.set(name, { bytes, by: nameOf(0), isReadByOther: true, isDeleted: false });
  }

  /** The time of the run, with the rests that the store has seen pass. */
  get #nowMs(): number {
    return this.stage.now / 1000 + (this.stage.store?.aheadMs ?? 0);
  }

  afterTurn(): void {
    const { committed, topics, safety } = this.#truth;
    if (this.#committedAtMs.length > committed.lastIndex) return;
    while (this.#committedAtMs.length <= committed.lastIndex) {
      this.#checkSwitchedOff(this.#committedAtMs.length);
      this.#committedAtMs.push(this.#nowMs);
    }
    this.#wasAlone ||= safety.memberships.committed?.voters.length === 1;
    const { objects } = topics.offload;
    for (const object of objects.slice(this.#checked)) this.#checkListed(object);
    this.#checked = objects.length;
  }

  storeApplied(
    node: Computer,
    operation: StoreOperation,
    result: StoreResult,
    isOfCopy = false,
  ): void {
    const name = result.kind === "stored" ? result.name : "name" in operation ? operation.name : "";
    if (name === "" || isClaim(name)) return;
    if (result.kind === "stored" && result.keyId === "" && this.stage.plan.store?.isEncrypted)
      this.fail(
        "object-encrypted",
        node,
        "the cluster has a key",
        `${name} is written without one`,
      );
    // Before the first commit, a write is a late one of the cluster before a restore.
    if (operation.kind === "put" && this.#committedAtMs.length === 1) return;
    const known = this.#written.get(name);
    const bytes = this.stage.store?.objects.get(name)?.bytes;
    if (operation.kind === "put" && bytes !== undefined && known === undefined)
      this.#written.set(name, { bytes, by: node.name, isReadByOther: false, isDeleted: false });
    if (operation.kind === "delete") this.#checkDeleted(node, name, isOfCopy);
    if (known === undefined) return;
    if (operation.kind === "get" && result.kind === "read" && node.name !== known.by) {
      const isAtEnd = operation.position + result.bytes.length === known.bytes.length;
      known.isReadByOther ||= isAtEnd && result.bytes.at(-1) === known.bytes.at(-1);
    }
    known.isDeleted ||= operation.kind === "delete";
  }

  offered(_node: Computer, request: ShortRequest): void {
    if (request.kind.startsWith("fetch")) this.#fetches.set(request.requestId, request);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const request = this.#fetches.get(answer.requestId);
    if (request === undefined) return;
    this.#fetches.delete(answer.requestId);
    for (const [fetch, part] of byPartition(request, answer))
      if (part.kind === "fault") this.#checkFault(node, fetch, part.fault);
  }

  /** A topic that stops offloading gets no limit by size that its operator has not given it. */
  #checkSwitchedOff(index: number): void {
    const { committed, topics } = this.#truth;
    const control = committed.at(index as LogIndex)?.control;
    if (control?.kind !== "topic" || control.change.kind !== "configure") return;
    const { name, settings } = control.change;
    const bytes = topics.topicAt(name, index)?.settings.retentionBytes;
    if (bytes && !settings.retentionBytes && topics.topicAt(name, index - 1)?.local)
      this.fail(
        "topic-retention-keeps",
        null,
        `entry ${index} ends the offloading of ${name}`,
        `its backlog is cut to ${bytes} bytes`,
      );
  }

  #checkListed(object: ModelObject): void {
    const { name, index } = object;
    const written = this.#written.get(name);
    // A restored log lists the objects of a former cluster.
    if (written === undefined && mayFoundAgain(this.stage.plan)) return;
    if (this.stage.plan.store?.isEncrypted && object.keyId !== SIM_KEY_ID)
      this.fail(
        "object-encrypted",
        null,
        `entry ${index} lists ${name}`,
        `its key is "${object.keyId}"`,
      );
    const wrong = this.#validate(object, written);
    if (wrong !== null) this.fail("object-true", null, `entry ${index} lists ${name}`, wrong);
  }

  #validate(object: ModelObject, written: Written | undefined): string | null {
    if (written === undefined || written.isDeleted) return "the store does not have it";
    if (!written.isReadByOther && !this.#wasAlone) return "no second voter has read it intact";
    const frames = framesIn(written.bytes, object);
    if (typeof frames === "string") return frames;
    for (const span of object.spans) {
      const wrong = this.#validateSpan(span, frames, object.index);
      if (wrong !== null) return wrong;
    }
    return null;
  }

  #validateSpan(span: Span, frames: Map<number, StoredFrame>, listedAt: number): string | null {
    const partition = this.#truth.topics.partition(span.id as PartitionId) as PartitionModel;
    const batches = partition.batches.filter(
      ({ offset, end }) => end > span.offset && offset < span.end,
    );
    for (const batch of batches) {
      const head = this.#truth.committed.at(batch.index);
      const frame = frames.get(batch.index);
      const where = `offset ${batch.offset} of ${describePartition(partition)}`;
      if (frame === undefined || head === null) return `it lacks ${where}`;
      const { entry } = frame;
      if (entry.isCompacted === true || !isSameHead(head, entry))
        return `at ${where} it has ${printOf(entry)}`;
      if ((batch.transaction?.index ?? 0) > listedAt) return `the transaction at ${where} is open`;
      if (!isMarker(entry) && frame.isAborted !== isAborted(batch))
        return `it has the wrong outcome for the transaction at ${where}`;
    }
    return null;
  }

  #checkDeleted(node: Computer, name: string, isOfCopy: boolean): void {
    const { topics, committed } = this.#truth;
    const object = topics.offload.objects.find((each) => each.name === name);
    if (object === undefined) return;
    const deletes = `${node.name}${isOfCopy ? " of the cluster's copy" : ""} deletes it`;
    if (object.diedIndex === Infinity) {
      this.fail("object-stays", node, `entry ${object.index} lists ${name}`, deletes);
      return;
    }
    // A deletion by the cluster before a restore may arrive late.
    if (!this.#written.has(name)) return;
    const deadMs = Math.ceil(this.#nowMs - (this.#committedAtMs[object.diedIndex] ?? 0));
    let keepMs = Infinity;
    for (let index = object.diedIndex; index <= committed.lastIndex; index++)
      keepMs = Math.min(keepMs, topics.settingAt("offload-keep-ms", index as LogIndex));
    // The store's clock counts whole milliseconds.
    if (deadMs + 1 >= keepMs) return;
    const first = `${name} has been dead for ${deadMs} of ${keepMs} ms`;
    this.fail("object-stays", node, first, deletes);
  }

  #checkFault(node: Computer, request: ShortRequest, fault: Fault): void {
    this.#checkHidden(node, request, fault);
    if (fault.code !== "damaged" || !fault.file.startsWith(OBJECT_PREFIX)) return;
    const { store, plan } = this.stage;
    if (fault.what === SHORT_READ && (plan.store?.shortReadPerMille ?? 0) > 0) return;
    if (node.storeSettings?.path !== undefined) return;
    // A member that is behind may still list an object that the leader has deleted.
    const isHarmed = (name: string): boolean =>
      store?.everDamaged.has(name) === true || this.#written.get(name)?.isDeleted === true;
    const says = `${node.name} tells a reader that ${fault.file} is damaged: ${fault.what}`;
    const name = fault.file.slice(OBJECT_PREFIX.length);
    if (!isHarmed(name)) {
      this.fail("object-blamed", node, says, "nothing has happened to it");
      return;
    }
    const wanted = this.#objectFor(request, name);
    if (wanted !== undefined && !isHarmed(wanted.name))
      this.fail("object-blamed", node, says, `the records are in ${wanted.name}, which is intact`);
  }

  /** A fault covers the offset that was asked for, and is not that of a neighbour of its object. */
  #checkHidden(node: Computer, request: ShortRequest, fault: Fault): void {
    if (fault.code !== "damaged" && fault.code !== "store-unavailable") return;
    const name = fault.code === "damaged" ? fault.file.slice(OBJECT_PREFIX.length) : fault.object;
    const wanted = this.#objectFor(request, name);
    // A search by the records' time passes over objects.
    if (wanted === undefined || request.kind !== "fetch" || "recordTime" in request) return;
    const says = `${node.name} blames ${name} for a read at ${request.from}`;
    const { firstOffset = Infinity, lastOffset = -1 } = fault;
    if (request.from < firstOffset || request.from > lastOffset)
      this.fail("object-blamed", node, says, `it names offsets ${firstOffset} to ${lastOffset}`);
    // A node without a store fails to read any object, and the store sees none of its attempts.
    if (node.storeSettings === null) return;
    const { store } = this.stage;
    const failed = this.#truth.topics.offload.objects.filter(
      ({ name, topicId }) =>
        topicId === wanted.topicId &&
        (store?.everUnavailable.has(name) || store?.everDamaged.has(name)),
    );
    // Between two objects that have failed, a node cannot tell them from an outage.
    const isExcused =
      failed.some(({ index }) => index <= wanted.index) &&
      failed.some(({ index }) => index >= wanted.index);
    if (name !== wanted.name && fault.code === "store-unavailable" && !isExcused)
      this.fail("object-blamed", node, says, `no read of ${wanted.name} has failed`);
  }

  /** The object with the offset that a fetch asks for, in the topic of the object `beside`. */
  #objectFor(request: ShortRequest, beside: string): ModelObject | undefined {
    if (request.kind !== "fetch" || request.notBefore !== undefined) return undefined;
    const { topics } = this.#truth;
    const { objects } = topics.offload;
    const { topicId } = objects.find(({ name }) => name === beside) ?? {};
    const isAsked = ({ id, offset, end }: Span): boolean =>
      topics.partition(id as PartitionId)?.ordinal === request.topic?.partition &&
      offset <= request.from &&
      request.from < end;
    return objects.find((each) => each.topicId === topicId && each.spans.some(isAsked));
  }
}

/** By index; or why the object cannot be read. */
function framesIn(bytes: FrozenBytes, object: ModelObject): Map<number, StoredFrame> | string {
  const directory = decodeDirectory(bytes, object);
  if (typeof directory === "string") return directory;
  const frames = new Map<number, StoredFrame>();
  for (const block of directory.blocks) {
    const own = freeze(bytes.slice(block.position, block.position + block.bytes));
    const records = decodeBlock(own, block, true);
    if (typeof records === "string") return records;
    for (const entry of records.entries) {
      const offset = entry.partition?.offset ?? 0;
      const isAborted = records.aborted.some(
        ({ producerId, firstOffset, endOffset }) =>
          producerId === entry.producerId && firstOffset <= offset && offset < endOffset,
      );
      frames.set(entry.index, { entry, isAborted });
    }
  }
  return frames;
}
