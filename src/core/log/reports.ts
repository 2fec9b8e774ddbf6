// Collects what the parts of the log report to the host until its next output. Most outputs have no
// report: only disk operations, durable writes and the results of reads.

import type { Fault } from "../base/faults.ts";
import type { WriteId } from "../base/ids.ts";
import type { LogPoint } from "../entries/entry.ts";
import type { FetchedBatch } from "../entries/joining/joined-batch.ts";
import type {
  LogBase,
  LogExcess,
  LogMeasured,
  LogOpened,
  LogOutput,
  LogRead,
  LogReceived,
  LogRoom,
  OpenRefusal,
} from "./protocol.ts";

/** The fields of LogOutput with these names. */
export interface LogReport {
  hardStateOf: WriteId | null;
  readonly excess: LogExcess[];
  readonly sizes: LogMeasured[];
  opened: LogOpened | null;
  refused: OpenRefusal | null;
  poisoned: Fault | null;
  rolled: LogPoint | null;
  trimmed: LogOutput["trimmed"];
  refilled: LogOutput["refilled"];
  readonly bases: LogBase[];
  readonly received: LogReceived[];
  room: LogRoom | null;
  hasFoundCorrupt: boolean;
  hasMeasuredSpace: boolean;
  hasNewGeneration: boolean;
  closed: boolean;
}

function emptyReport(): LogReport {
  return {
    hardStateOf: null,
    excess: [],
    sizes: [],
    opened: null,
    refused: null,
    poisoned: null,
    rolled: null,
    trimmed: null,
    refilled: null,
    bases: [],
    received: [],
    room: null,
    hasFoundCorrupt: false,
    hasMeasuredSpace: false,
    hasNewGeneration: false,
    closed: false,
  };
}

/** PERF: V8 copies an object many times faster if the copy gets no further fields. */
export const ROUTINE_OUTPUT: LogOutput = {
  isRoutine: true,
  operations: [],
  persisted: null,
  reads: [],
  joinedReads: [],
  ...emptyReport(),
};

export class Reports {
  /** The results of reads since the last output. */
  readonly reads: LogRead[] = [];
  readonly joinedReads: LogRead<FetchedBatch>[] = [];
  #next: LogReport | null = null;

  /** The report of the next output, to add to. */
  get next(): LogReport {
    this.#next ??= emptyReport();
    return this.#next;
  }

  /** Null if there is nothing to report. */
  take(): LogReport | null {
    const taken = this.#next;
    this.#next = null;
    return taken;
  }
}
