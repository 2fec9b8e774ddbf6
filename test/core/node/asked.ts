// Replaces the replica in tests of the node's parts: keeps each request, so that the test can
// answer it at any time.

import type { Instant, LogIndex } from "../../../src/core/base/ids.ts";
import type { Draft } from "../../../src/core/entries/entry.ts";
import type { LogBase, LogEvent, LogRead } from "../../../src/core/log/protocol.ts";
import type { Then } from "../../../src/core/node/replica/pending.ts";
import type { BasePlace, ReadPlace } from "../../../src/core/node/replica.ts";
import type { ReadVerdict, Verdict } from "../../../src/core/raft/protocol.ts";

type Of<Result> = Result extends unknown ? Omit<Result, "readId" | "proposalId"> : never;

export class Asked {
  now = 0 as Instant;
  readonly reads: (ReadPlace & { then: Then<LogRead> })[] = [];
  readonly bases: (Partial<BasePlace> & { then: Then<LogBase> })[] = [];
  readonly proposals: { draft: Draft; then: Then<Verdict> }[] = [];
  readonly indexes: { deadline: Instant; then: Then<ReadVerdict> }[] = [];
  readonly pins: (LogIndex | null)[] = [];
  readonly events: LogEvent[] = [];

  read = (_: Instant, place: ReadPlace, then: Then<LogRead>) => {
    this.reads.push({ ...place, then });
  };
  readBase = (_: Instant, then: Then<LogBase>) => void this.bases.push({ then });
  readBasePart = (_: Instant, place: BasePlace, then: Then<LogBase>) => {
    this.bases.push({ ...place, then });
  };
  propose = (_: Instant, draft: Draft, then: Then<Verdict>) => {
    this.proposals.push({ draft, then });
  };
  findReadIndex = (_: Instant, deadline: Instant, then: Then<ReadVerdict>) => {
    this.indexes.push({ deadline, then });
  };
  pin = (from: LogIndex | null) => void this.pins.push(from);
  stepLog = (_: Instant, event: LogEvent) => void this.events.push(event);

  /** The oldest read that has no result yet gets this one. */
  giveRead(result: Of<LogRead>): void {
    this.reads.shift()?.then({ readId: 0, ...result } as LogRead, this.now);
  }

  giveBase(result: Of<LogBase>): void {
    this.bases.shift()?.then({ readId: 0, ...result } as LogBase, this.now);
  }
}
