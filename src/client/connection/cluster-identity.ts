// Which cluster a client talks to. Every founding of a cluster has an id, and every answer of a
// server carries it. The client sends the first id that it receives, or the one that it was given,
// with every call; a server of another cluster refuses such a call.

import { CairnError } from "../errors.ts";

/** For this long after an address has answered for another cluster, it gets no calls. */
const FOREIGN_MS = 10_000;
/** For this long it is also the reported reason if no other address answers. */
const REPLACED_MS = 60_000;

const ADVICE = "connect again, and check which acknowledged records are in its log";

export class ClusterIdentity {
  readonly #isGiven: boolean;
  #id: string | null;
  /** The address that sent the id. */
  #source = "the given id";
  /** The id that each address sent last. */
  readonly #ids = new Map<string, string>();
  /** When each address last sent an id that is not ours. */
  readonly #foreignAt = new Map<string, number>();
  #conflict: CairnError | null = null;

  /** `id` is null for any cluster. */
  constructor(id: string | null) {
    if (id !== null && !/^[0-9a-f]{32}$/i.test(id)) {
      throw new CairnError("malformed", `cluster: an id has 32 hex digits, got "${id}"`);
    }
    this.#id = id?.toLowerCase() ?? null;
    this.#isGiven = id !== null;
  }

  /** Null until a server has sent one. */
  get id(): string | null {
    return this.#id;
  }

  /** The error of all further calls if the given addresses belong to several clusters. */
  get conflict(): CairnError | null {
    return this.#conflict;
  }

  /** `isGiven`: the program gave this address; otherwise another server named it. */
  identified(address: string, id: string, isGiven: boolean): void {
    const isFirst = !this.#ids.has(address);
    this.#ids.set(address, id);
    if (this.#id === null) {
      this.#id = id;
      this.#source = address;
    }
    if (id === this.#id) {
      this.#foreignAt.delete(address);
      return;
    }
    this.#foreignAt.set(address, performance.now());
    if (isFirst && isGiven) this.#conflict ??= this.#describeConflict(address, id);
  }

  isForeign(address: string): boolean {
    return this.#wasForeign(address, FOREIGN_MS);
  }

  /** The error if another cluster is at one of the addresses now; else null. */
  replaced(): CairnError | null {
    const addresses = [...this.#foreignAt.keys()];
    const found = addresses.find((address) => this.#wasForeign(address, REPLACED_MS));
    if (found === undefined || this.#id === null) return null;
    const now = this.#ids.get(found) ?? "";
    const what = `${found} is of cluster ${now} now, and was of ${this.#id}`;
    const why = "the cluster was bootstrapped again, or restored from a backup";
    const facts = { cluster: now, expected: this.#id, address: found };
    return new CairnError("other-cluster", `${what}: ${why}; ${ADVICE}`, { facts });
  }

  #wasForeign(address: string, withinMs: number): boolean {
    const at = this.#foreignAt.get(address);
    return at !== undefined && performance.now() - at < withinMs;
  }

  #describeConflict(address: string, id: string): CairnError {
    const facts = { cluster: id, expected: this.#id ?? "", address };
    const other = this.#isGiven
      ? `not of the given ${this.#id}`
      : `and ${this.#source} of cluster ${this.#id}`;
    const message = `${address} is of cluster ${id}, ${other}: give addresses of one cluster`;
    return new CairnError("other-cluster", message, { facts });
  }
}
