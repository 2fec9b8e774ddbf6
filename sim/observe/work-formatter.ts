// Adds to the events of a run what its work consists of: the entries, the requests to the object store,
// Kafka's requests, and what programs do. Explanations and trace files use it; other runs pay nothing.

import type { DiskOperation } from "../../src/core/base/disk.ts";
import { concat, type FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import type { EntryHead } from "../../src/core/entries/entry.ts";
import { decodeFrame, FRAME_ALIGNMENT, FRAME_LIMITS } from "../../src/core/log/format/frame.ts";
import type { Lane } from "../../src/core/ports/network.ts";
import type { StoreOperation, StoreResult } from "../../src/core/ports/object-store.ts";
import type { RaftMessage } from "../../src/core/raft/protocol.ts";
import { EventFormatter } from "./event-formatter.ts";
import { describeFields, describeValue } from "./format.ts";
import type { Computer, KafkaRequest } from "./observer.ts";

export class WorkFormatter extends EventFormatter {
  /** The entries that were described, by index, term and checksum. */
  readonly #entries = new Set<string>();
  readonly #failedOperations = new WeakSet<StoreOperation>();
  readonly #kafkaNumbers = new Map<KafkaRequest, number>();

  override operationSubmitted(node: Computer, operation: DiskOperation): void {
    if (operation.kind === "write-at" && operation.file.endsWith(".store")) {
      const bytes = concat(operation.parts);
      for (let position = 0; position < bytes.length; position += FRAME_ALIGNMENT) {
        const decoded = bytes[position] === 0 ? null : decodeFrame(bytes, position, FRAME_LIMITS);
        if (decoded?.kind === "entry") this.#sayEntry(node, decoded.entry);
      }
    }
    super.operationSubmitted(node, operation);
  }

  override frameSent(
    from: Computer,
    to: NodeId,
    lane: Lane,
    frame: FrozenBytes,
    message: RaftMessage | null,
  ): void {
    if (message?.kind === "append-request")
      for (const entry of message.entries) this.#sayEntry(from, entry);
    super.frameSent(from, to, lane, frame, message);
  }

  storeAnswered({ name }: Computer, operation: StoreOperation, result: StoreResult): void {
    if (result.kind === "failed") this.#failedOperations.add(operation);
    this.say(name, "store", `${describeFields(operation)}: ${describeFields(result)}`);
  }

  storeApplied(
    { name }: Computer,
    operation: StoreOperation,
    _result: StoreResult,
    isOfCopy?: boolean,
  ): void {
    if (isOfCopy)
      this.say(null, "store", `${name} of the cluster's copy: ${describeFields(operation)}`);
    else if (this.#failedOperations.has(operation))
      this.say(name, "store", `${describeFields(operation)}: takes effect after its failure`);
  }

  kafkaAsked({ name }: Computer, asked: KafkaRequest): void {
    this.#sayKafka(name, "kafka-ask", asked, asked.request);
  }

  kafkaAnswered({ name }: Computer, asked: KafkaRequest, response: unknown): void {
    this.#sayKafka(name, "kafka-reply", asked, response);
  }

  programDid(program: string, what: string): void {
    this.say(null, "program", `${program}: ${what}`);
  }

  #sayKafka(node: NodeId, kind: string, asked: KafkaRequest, value: unknown): void {
    const number = this.#kafkaNumbers.getOrInsert(asked, this.#kafkaNumbers.size + 1);
    const fields = describeFields(value ?? {}, -2);
    this.say(node, kind, `${asked.api.name} #${number} v${asked.version} ${fields}`, { value });
  }

  /** Describes an entry when a node first writes or sends it. */
  #sayEntry({ name }: Computer, head: EntryHead): void {
    const key = `${head.index} ${head.term} ${head.bodyCrc}`;
    if ((head.kind as string) === "marker" || this.#entries.has(key)) return;
    this.#entries.add(key);
    this.say(name, "entry", describeValue(head, -2).slice(1, -1), { value: head.control });
  }
}
