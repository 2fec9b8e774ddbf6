// A small etcd: keys with compare-and-swap, leases and locks. Every member has a copy of this class.
// server.ts runs it on a real node, and property.ts on simulated ones.

import { type CommandContext, commands, Rejection } from "cairnlog/node";

export type Command =
  /** With `ifValue` it is a compare-and-swap. The value null deletes the key. */
  | { op: "put"; key: string; value: string | null; ifValue?: string | null; lease?: number }
  | { op: "grant"; ttlMs: number }
  | { op: "renew" | "revoke"; lease: number }
  | { op: "lock"; key: string; lease: number };

/** `revision` is the number of the command that wrote it. */
type Row = { value: string; revision: number; lease: number | null };
type Lease = { ttlMs: number; endsAtMs: number };

export class Store {
  rows = new Map<string, Row>();
  leases = new Map<number, Lease>();

  get(key: string): string | null {
    return this.rows.get(key)?.value ?? null;
  }

  /** Returns a revision, a lease or a fencing token. Null: the comparison failed, or the lock is taken. */
  apply(command: Command, { number, timeMs }: CommandContext): number | null {
    switch (command?.op) {
      case "put": {
        const { key, value, ifValue = this.get(key), lease = null } = command;
        if (lease !== null) this.#lease(lease);
        if (this.get(key) !== ifValue) return null;
        if (value === null) this.rows.delete(key);
        else this.rows.set(key, { value, revision: number, lease });
        return number;
      }
      case "grant":
        if (!(command.ttlMs > 0)) throw new Rejection("ttlMs must be above 0");
        this.leases.set(number, { ttlMs: command.ttlMs, endsAtMs: timeMs + Number(command.ttlMs) });
        return number;
      case "renew": {
        const lease = this.#lease(command.lease);
        lease.endsAtMs = timeMs + Number(lease.ttlMs);
        return command.lease;
      }
      case "revoke":
        this.#lease(command.lease).endsAtMs = timeMs;
        this.wake(timeMs);
        return command.lease;
      case "lock": {
        // A holder may pause past its lease. So what the lock guards must refuse all but the highest token.
        const { key, lease } = command;
        this.#lease(lease);
        const held = this.rows.getOrInsert(key, { value: "locked", revision: number, lease });
        return held.lease === lease ? held.revision : null;
      }
      default:
        throw new Rejection("op must be put, grant, renew, revoke or lock");
    }
  }

  #lease(id: number): Lease {
    const lease = this.leases.get(id);
    if (lease === undefined) throw new Rejection(`lease ${id} has ended`);
    return lease;
  }

  get wakeAtMs(): number {
    return this.leases
      .values()
      .reduce((first, { endsAtMs }) => Math.min(first, endsAtMs), Infinity);
  }

  /** A lease that ends takes its keys and locks with it. */
  wake(timeMs: number): void {
    for (const [id, { endsAtMs }] of this.leases) if (endsAtMs <= timeMs) this.leases.delete(id);
    for (const [key, { lease }] of this.rows)
      if (lease !== null && !this.leases.has(lease)) this.rows.delete(key);
  }

  snapshot(): Uint8Array {
    return Buffer.from(JSON.stringify([[...this.rows], [...this.leases]]));
  }

  restore(snapshot: Buffer): void {
    const [rows, leases] = JSON.parse(snapshot.toString());
    this.rows = new Map(rows);
    this.leases = new Map(leases);
  }
}

export const newMachine = () => commands(new Store());
