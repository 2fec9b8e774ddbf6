// Finds the expected events of archives, snapshots, objects and backups.

import type { DiskOperation } from "../../src/core/base/disk.ts";
import type { FrozenBytes } from "../../src/core/base/encoding/bytes.ts";
import { TRANSFER } from "../../src/core/node/wire/transfer-wire.ts";
import { decodeMessage } from "../../src/core/node/wire/wire.ts";
import type { StoreOperation } from "../../src/core/ports/object-store.ts";
import { isArchiveFile } from "../checks/disk/archived-frames.ts";
import type { HistoryCall } from "../clients/history.ts";
import { recordsIn } from "../clients/sim-packing.ts";
import type { ShortAnswer, ShortRequest } from "../cluster/requests.ts";
import type { Computer, Observer } from "../observe/observer.ts";
import type { ExpectedEventLog } from "./event-log.ts";

export class ArchiveEvents implements Observer {
  readonly #log: ExpectedEventLog;
  /** The node of each open read, by its request. */
  readonly #reads = new Map<number, Computer>();
  readonly #installing = new Set<Computer>();

  constructor(log: ExpectedEventLog) {
    this.#log = log;
  }

  storeApplied(node: Computer, operation: StoreOperation): void {
    if (operation.kind === "put" && !operation.prefix.includes("claims"))
      this.#log.add(node, "uploads");
  }

  operationCompleted(node: Computer, operation: DiskOperation): void {
    if (operation.kind === "create" && operation.file.endsWith(".incoming"))
      this.#installing.add(node);
    if (operation.kind === "rename") {
      if (operation.from.endsWith(".install")) this.#installing.delete(node);
      if (isArchiveFile(operation.to)) this.#log.add(node, "adopts");
    }
    if (operation.kind !== "unlink") return;
    if (isArchiveFile(operation.file) && this.#reads.values().some((each) => each === node))
      this.#log.add(node, "removes-during-read");
    const isBeside = this.#installing.size > 0 && !this.#installing.has(node);
    if (isBeside && operation.file.endsWith(".store")) this.#log.add(node, "trims-during-install");
  }

  frameSent(node: Computer, _to: string, _lane: unknown, frame: FrozenBytes): void {
    const decoded = frame[1] === TRANSFER ? decodeMessage(frame, frame.length) : null;
    if (decoded?.kind !== "transfer") return;
    const { kind, after, summary } = decoded.message;
    this.#log.add(node, "sends", kind);
    if (kind === "request") this.#log.addOnce(null, "requests-after", after);
    if (summary?.marks.some(({ purgedTo }) => purgedTo > 0)) this.#log.add(node, "offers-purged");
  }

  offered(node: Computer, { kind, requestId }: ShortRequest): void {
    if (kind === "fetch") this.#reads.set(requestId, node);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    this.#reads.delete(answer.requestId);
    if (answer.kind !== "fetched" || !answer.entries.some(({ isCompacted }) => isCompacted)) return;
    const records = answer.entries.flatMap(({ frame, codec }) => recordsIn(frame, codec));
    const has = records.some(({ value }) => value.length === 0) ? "with" : "without";
    this.#log.add(node, "serves-compacted", `${has}-tombstones`);
  }

  returned({ question, facts }: HistoryCall): void {
    if (facts?.kind === "backup")
      this.#log.addOnce(null, "backs-up-from", facts.base?.at.index ?? 0);
    else if (question.kind === "backup") this.#log.add(null, "abandons-backup");
  }
}
