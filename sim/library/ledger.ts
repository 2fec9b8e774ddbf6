// The machine of the library's own simulation. It keeps every command, so that it shows afterwards what
// took effect, how often and in which order. Its snapshot has pieces, and it has leases that end.

import type { SnapshotPieces } from "../../src/core/state/state-machine.ts";
import type { CommandContext } from "../../src/embedded/commands/command-machine.ts";
import { Rejection } from "../../src/embedded/commands/rejection.ts";

export interface LedgerCommand {
  /** Unique in the run. */
  readonly tag: string;
  readonly isRefused?: boolean;
  readonly leaseMs?: number;
}

export type AppliedRow = readonly [tag: string, number: number];

const PIECE_ROWS = 16;

export class Ledger {
  rows: AppliedRow[] = [];
  /** When each lease ends. */
  leases: number[] = [];

  apply(
    { tag, isRefused, leaseMs }: LedgerCommand,
    { number, timeMs }: CommandContext,
  ): AppliedRow {
    if (isRefused === true) throw new Rejection(tag);
    if (leaseMs !== undefined) this.leases.push(timeMs + leaseMs);
    this.rows.push([tag, number]);
    return [tag, number];
  }

  get wakeAtMs(): number {
    return Math.min(...this.leases);
  }

  wake(timeMs: number): void {
    this.leases = this.leases.filter((endMs) => endMs > timeMs);
  }

  snapshot(): SnapshotPieces {
    const [head, rows] = [JSON.stringify(this.leases), [...this.rows]];
    return function* () {
      yield Buffer.from(head);
      for (let at = 0; at < rows.length; at += PIECE_ROWS)
        yield Buffer.from(JSON.stringify(rows.slice(at, at + PIECE_ROWS)));
    };
  }

  restore(head: Buffer): void {
    this.leases = JSON.parse(head.toString());
    this.rows = [];
  }

  restorePiece(piece: Buffer): void {
    this.rows.push(...JSON.parse(piece.toString()));
  }
}
