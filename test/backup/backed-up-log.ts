// A committed log whose members serve backups with the real service (requests/backups.ts). Members
// may begin their logs at different entries, as after a trim.

import { messagesOf } from "../../src/agent/agent-backups.ts";
import type { EarlierBackup } from "../../src/api/backup-format/files.ts";
import type { NodeRequest } from "../../src/api/service/node-requests.ts";
import { type BackupMessage, BackupRequests } from "../../src/api/service/requests/backups.ts";
import { EMPTY_BYTES, freeze } from "../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../src/core/base/encoding/crc32c.ts";
import type { LogIndex, Micros, Offset, RequestId, Term } from "../../src/core/base/ids.ts";
import { type Entry, LOG_START, type LogPoint, pointAfter } from "../../src/core/entries/entry.ts";
import type { Answer, BackupBase, NodeStatus } from "../../src/core/ports/client-requests.ts";
import { encodeStateAt, State } from "../../src/core/state/state.ts";
import { entryAfter } from "../core/log/driver.ts";
import { askWith } from "./service-answers.ts";

/** Small, so that a short log has several segments. */
export const SEGMENT_BYTES = 1500;
const PART_ENTRIES = 3;

export class BackedUpLog {
  readonly entries: Entry[] = [];
  founding = "f0".repeat(16);
  /** All members know the last trim, and free their files in their own time. */
  #startOffset = 0;

  append(count: number, bodyBytes = 150): void {
    for (let n = 0; n < count; n++) {
      this.entries.push(
        entryAfter(this.end, 2 + Math.floor(this.entries.length / 20), 1, bodyBytes),
      );
    }
  }

  get end(): LogPoint {
    return this.pointAt(this.entries.length);
  }

  pointAt(index: number): LogPoint {
    const entry = this.entries[index - 1];
    return entry === undefined ? LOG_START : pointAfter(entry);
  }

  /** The stream of a member whose log begins after `baseIndex`. */
  stream(
    known: EarlierBackup,
    { member = 1, baseIndex = 0 } = {},
  ): AsyncGenerator<BackupMessage, void, undefined> {
    const answer = this.#answers(member, baseIndex);
    const node = {
      status: () => this.#status(member),
      ask: askWith(answer),
      release: () => undefined,
    };
    const access = { refusal: () => null };
    return messagesOf(new BackupRequests(node, access, 0 as Micros, SEGMENT_BYTES), known);
  }

  #status(member: number): NodeStatus {
    const name = `n${member}`;
    const members = [{ id: name, address: `${name}:8400` }];
    const founding = { id: this.founding };
    return { name, clusterId: "c1".repeat(16), members, founding } as unknown as NodeStatus;
  }

  /** Answers as src/core/node/requests/backups.ts does. */
  #answers(member: number, baseIndex: number): (request: NodeRequest) => Answer {
    const state = this.#stateAt(baseIndex);
    const at = this.pointAt(baseIndex);
    this.#startOffset = Math.max(this.#startOffset, at.endOffset);
    const startOffset = this.#startOffset as Offset;
    const cut = this.end;
    const base: BackupBase | null =
      baseIndex === 0 ? null : { at, stateBytes: state.length, stateCrc: crc32c(state) };
    let isStateDue = base !== null;
    let next = baseIndex + 1;
    return (request) => {
      const requestId = 1 as RequestId;
      if (request.kind === "begin-backup") {
        const instanceId = String(member).repeat(32);
        const rest = { term: 9 as Term, instanceId, hasMachine: false, bytes: 1000 };
        const backup = { base, cut, startOffset, ...rest };
        return { kind: "backup-begun", requestId, backup };
      }
      if (request.kind !== "read-backup") throw new Error(request.kind);
      if (request.skips?.base === true) isStateDue = false;
      next = Math.max(next, request.skips?.entriesBefore ?? 0);
      if (isStateDue) {
        isStateDue = false;
        return { kind: "backup-part", requestId, part: { kind: "state", bytes: state } };
      }
      const entries = this.entries.slice(next - 1, Math.min(next - 1 + PART_ENTRIES, cut.index));
      next += entries.length;
      if (entries.length === 0) return { kind: "backup-part", requestId, part: { kind: "end" } };
      return { kind: "backup-part", requestId, part: { kind: "entries", entries } };
    };
  }

  /** The state after an entry, with all records before it trimmed. */
  #stateAt(index: number) {
    const state = State.empty(10_000);
    for (const entry of this.entries.slice(0, index)) state.append(entry);
    state.commit(index as LogIndex, () => undefined);
    const { at, ...rest } = state.stateAt(index as LogIndex);
    return freeze(encodeStateAt({ ...rest, at, startOffset: at.endOffset }, EMPTY_BYTES));
  }
}
