// Runs the backups of a node alone. The log grows and is trimmed, and answers late, while clients
// read, cancel and fall silent. A backup that reaches its end must be a complete copy.

import { type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { LogIndex, RequestId } from "../../../src/core/base/ids.ts";
import type { Prng } from "../../../src/core/base/prng.ts";
import { type Entry, pointAfter } from "../../../src/core/entries/entry.ts";
import { OutputDraft } from "../../../src/core/node/output.ts";
import {
  BACKUP_TIMEOUT,
  type BackupReplica,
  Backups,
} from "../../../src/core/node/requests/backups.ts";
import type { Answer, BackupBase, BackupPart } from "../../../src/core/ports/client-requests.ts";
import { demand, demandSame } from "../expectations.ts";
import { SoloLog } from "../solo-log.ts";

const FAILED = { kind: "failed", readId: 0, fault: { code: "disk-full" } } as const;

/** What the client of the current backup has. */
interface Copy {
  readonly id: RequestId;
  readonly cut: number;
  readonly base: BackupBase | null;
  readonly skips: { readonly base: boolean; readonly entriesBefore: LogIndex };
  position: number;
  next: number;
  asked: RequestId | null;
  activeAt: number;
  /** The log has given bad bytes for the state. */
  isGarbled: boolean;
}

export class BackupsRun {
  readonly #prng: Prng;
  readonly #log = new SoloLog();
  readonly #output = new OutputDraft();
  readonly #backups: Backups;
  readonly #source = { startsAfter: 0, room: "plenty", lacksStart: false };
  /** Each call ends a read of the log. */
  readonly #reads: (() => void)[] = [];
  #base: (BackupBase & { readonly state: FrozenBytes }) | null = null;
  #startOffset = 0;
  #pin: number | null = null;
  #copy: Copy | null = null;
  #lastId = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    const later = (read: () => void) => void this.#reads.push(read);
    const calls: Pick<BackupReplica, "pin" | "read" | "readBase" | "readBasePart"> = {
      pin: (from) => {
        this.#pin = from;
      },
      read: (_now, { from, lastIndex }, then) => {
        demand(from.kind === "index" && from.index > this.#source.startsAfter, "a pin holds");
        const end = Math.min(lastIndex, from.index + prng.below(4));
        const entries = this.#log.entries.slice(from.index - 1, end);
        later(() => then({ kind: "entries", readId: 0, entries }, this.#log.instant));
      },
      readBase: (_now, then) => {
        const base = this.#base;
        const read =
          base === null ? ({ kind: "none" } as const) : ({ kind: "base", base } as const);
        later(() => then({ ...read, readId: 0 }, this.#log.instant));
      },
      readBasePart: (_now, { index, position, length }, then) => {
        demand(this.#base?.at.index === index, "a pin holds the base");
        const bytes = freeze(
          Uint8Array.from(this.#base.state.subarray(position, position + length)),
        );
        const garbled = freeze(bytes.map((byte) => byte ^ 1));
        const copy = this.#copy;
        later(() => {
          const isBad = prng.chance(1, 15);
          if (copy !== null) copy.isGarbled ||= isBad;
          const part = { kind: "part", readId: 0, position, bytes } as const;
          const bad = prng.chance(1, 2) ? FAILED : { ...part, bytes: garbled };
          then(isBad ? bad : part, this.#log.instant);
        });
      },
    };
    const rest = {
      self: this.#log.self,
      raft: null,
      log: this.#source,
      status: () => ({ storeBytes: 0, archive: { savedBytes: 0 } }),
    };
    const source = Object.defineProperty(Object.assign(this.#source, calls, rest), "state", {
      get: () => ({
        committed: this.#log.state.committed,
        startOffset: this.#startOffset,
        topics: {},
      }),
    });
    this.#backups = new Backups(source as unknown as BackupReplica, this.#output);
  }

  step(): void {
    const [prng, log] = [this.#prng, this.#log];
    const what = prng.below(100);
    if (what < 12) log.appendOther();
    else if (what < 17) log.commit(Math.max(log.state.committed.index, log.entries.length - 1));
    else if (what < 22) this.#trim();
    else if (what < 30) this.#begin();
    else if (what < 34) this.#wait((BACKUP_TIMEOUT / 1000) * prng.pick([0.25, 0.5, 0.75]));
    else if (what < 37) this.#cancel((this.#lastId - prng.below(6)) as RequestId);
    else if (what < 38) this.#act(true, () => this.#backups.giveUp("disk-full"));
    else if (what < 41) {
      this.#source.room = prng.chance(1, 8) ? "full" : "plenty";
      this.#source.lacksStart = this.#copy === null && prng.chance(1, 8);
    } else if (what < 44) this.#readOutOfTurn();
    else if (what < 72) this.#read();
    else this.#act(false, () => this.#reads.splice(prng.below(4) >> 1, 1)[0]?.());
  }

  end(): void {
    for (let count = 0; this.#copy !== null; count++) {
      demand(count < 500, "a backup reaches its end");
      this.#read();
      for (const read of this.#reads.splice(0)) this.#act(false, read);
    }
  }

  #trim(): void {
    const { entries, state } = this.#log;
    const index = Math.min(
      state.committed.index - this.#prng.below(6),
      (this.#pin ?? Infinity) - 1,
    );
    if (index <= this.#source.startsAfter) return;
    const bytes = freeze(this.#prng.bytes(this.#prng.between(1, 24)));
    const at = pointAfter(entries[index - 1] as Entry);
    this.#base = { at, stateBytes: bytes.length, stateCrc: crc32c(bytes), state: bytes };
    [this.#source.startsAfter, this.#startOffset] = [index, at.endOffset];
  }

  #begin(): void {
    const [prng, id] = [this.#prng, ++this.#lastId as RequestId];
    const { startsAfter, room, lacksStart } = this.#source;
    const mayBegin = this.#copy === null && room !== "full" && !lacksStart;
    this.#backups.begin(this.#log.instant, id);
    if (!mayBegin) {
      this.#demandRefusal(id);
      return;
    }
    const [cut, base] = [this.#log.state.committed.index, this.#base];
    const entriesBefore = (prng.chance(1, 3) ? prng.below(cut + 2) : 0) as LogIndex;
    const skips = { base: entriesBefore > 0 && prng.chance(1, 2), entriesBefore };
    const position = skips.base ? (base?.stateBytes ?? 0) : 0;
    const place = { position, next: Math.max(startsAfter + 1, entriesBefore), asked: id };
    this.#copy = { id, cut, base, skips, ...place, activeAt: this.#log.now, isGarbled: false };
    this.#act(false, () => undefined);
  }

  #read(): void {
    const copy = this.#copy;
    if (copy === null || copy.asked !== null) return;
    const requestId = ++this.#lastId as RequestId;
    [copy.asked, copy.activeAt] = [requestId, this.#log.now];
    const request = { requestId, backupId: copy.id, bytesMax: 8, skips: copy.skips };
    this.#act(false, () =>
      this.#backups.read(this.#log.instant, { kind: "read-backup", ...request }),
    );
  }

  /** A request for another backup, or a second one at the same time. */
  #readOutOfTurn(): void {
    const requestId = ++this.#lastId as RequestId;
    const backupId = this.#copy?.asked == null ? requestId : this.#copy.id;
    this.#backups.read(this.#log.instant, {
      kind: "read-backup",
      requestId,
      backupId,
      bytesMax: 8,
    });
    this.#demandRefusal(requestId);
  }

  #demandRefusal(requestId: RequestId): void {
    demandSame("the refusal", this.#output.take()?.answers[0], { kind: "fault", requestId });
  }

  #cancel(id: RequestId): void {
    this.#act(this.#copy?.id === id || this.#copy?.asked === id, () => this.#backups.cancel(id));
  }

  #wait(ms: number): void {
    const log = this.#log;
    log.now += ms;
    const isOver = (log.now - (this.#copy?.activeAt ?? log.now)) * 1000 >= BACKUP_TIMEOUT;
    demand(this.#backups.deadline <= log.instant === isOver, "a backup waits for a minute");
    this.#act(isOver, () => this.#backups.alarm(log.instant));
  }

  #act(mustEnd: boolean, action: () => void): void {
    action();
    for (const answer of this.#output.take()?.answers ?? []) this.#answered(answer, mustEnd);
    if (mustEnd) {
      demand(this.#copy?.asked == null, "a backup that ends answers its open request");
      this.#copy = null;
    }
    const isActive = this.#copy !== null;
    demand(this.#backups.awaitsEntries === isActive, "a backup ends exactly when it has a reason");
    demand((this.#pin !== null) === isActive, "the log is pinned exactly during a backup");
  }

  #answered(answer: Answer, mustEnd: boolean): void {
    const copy = this.#copy;
    demand(copy?.asked === answer.requestId, "a request is answered once", {
      requestId: answer.requestId,
    });
    [copy.asked, copy.activeAt] = [null, this.#log.now];
    if (answer.kind === "backup-begun") {
      demandSame("the end of a backup", answer.backup.cut.index, copy.cut);
      demand(answer.backup.base === copy.base, "a backup begins with the base of the log");
    } else if (answer.kind === "backup-part") this.#take(copy, answer.part);
    else {
      demand(mustEnd || copy.isGarbled, "a backup fails for a reason", { answer });
      this.#copy = null;
    }
  }

  #take(copy: Copy, part: BackupPart): void {
    if (part.kind === "state") {
      demand(part.bytes.length <= 8, "a part keeps its limit");
      copy.position += part.bytes.length;
      return;
    }
    demandSame("the bytes of the state", copy.position, copy.base?.stateBytes ?? 0);
    demand(!copy.isGarbled, "a corrupt state ends the backup");
    if (part.kind === "entries") {
      for (const { index } of part.entries) demandSame("the next entry", index, copy.next++);
      demand(copy.next <= copy.cut + 1, "a backup has only confirmed entries");
      demandSame("the first pinned entry", this.#pin, copy.next);
    } else {
      demand(copy.next > copy.cut, "a complete backup has all entries");
      this.#copy = null;
    }
  }
}
