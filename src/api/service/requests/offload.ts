// Requests of operators about the objects in which topics keep their old records.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import { NO_STORE } from "../../../core/entries/offload-settings.ts";
import type { OffloadStatus } from "../../../core/node/offload/status.ts";
import type {
  ListedObject,
  StoreFailure,
  StoreOperation,
  StoreResult,
} from "../../../core/ports/object-store.ts";
import type { FindOrphansRequest, FindOrphansResponse } from "../../proto/generated/messages.ts";
import { type Access, ADMIN } from "../access.ts";
import type { Caller } from "../caller.ts";
import type { Done, NodeRequests } from "../node-requests.ts";

/** The node's object store, for work that the node need not know of. */
export interface DirectStore {
  perform(operation: StoreOperation): Promise<StoreResult>;
}

/** A younger object may be an upload that a new leader does not know of yet. */
const ORPHAN_AGE_MS = 24 * 3_600_000;

const refused = (what: string): Fault => ({ code: "change-refused", what });

export class OffloadRequests {
  readonly #node: NodeRequests;
  readonly #access: Access;
  readonly #store: DirectStore | null;

  constructor(node: NodeRequests, access: Access, store: DirectStore | null) {
    this.#node = node;
    this.#access = access;
    this.#store = store;
  }

  /** Checks no rights. */
  get status(): OffloadStatus | null {
    return this.#node.offload();
  }

  get hasStore(): boolean {
    return Boolean(this.status?.address);
  }

  async adopt(caller: Caller, isCopy: boolean): Promise<Done | Fault> {
    const fault = this.#access.refusal(caller, ADMIN);
    if (fault !== null) return fault;
    return this.#node.ask(caller, { kind: "adopt-objects", isCopy });
  }

  /** The store is listed before the log is asked, so an object that gets listed meanwhile is no orphan. */
  async findOrphans(
    caller: Caller,
    { page, remove }: FindOrphansRequest,
  ): Promise<FindOrphansResponse | Fault> {
    const fault =
      this.#access.refusal(caller, ADMIN) ?? (await this.#node.freshen(caller, "leader"));
    if (fault !== null) return fault;
    const [store, writer] = [this.#store, this.status?.writer];
    if (store === null || writer === undefined) return refused(NO_STORE);
    const claimsFolder = `${writer}/claims/`;
    const listed = await list(store, `${writer}/`, page || null);
    if (isFault(listed)) return listed;
    const claims = await list(store, claimsFolder, null);
    if (isFault(claims)) return claims;
    const objects = listed.objects.filter(({ name }) => !name.startsWith(claimsFolder));
    const names = [...objects, ...claims.objects].map(({ name }) => name);
    const stale = await this.#node.freshen(caller, "linearizable");
    if (stale !== null) return stale;
    const answer = await this.#node.ask(caller, { kind: "find-unlisted", names });
    if (isFault(answer)) return answer;
    const unlisted = new Set(answer.names);
    if (claims.objects.some(({ name }) => unlisted.has(name)))
      return refused(
        "another cluster writes under the same name, and its objects would look like orphans",
      );
    const nowMs = newestOf([...objects, ...claims.objects]);
    const orphans = objects
      .filter(({ name }) => unlisted.has(name))
      .map((object) => ({ ...object, isRecent: nowMs - object.writtenMs < ORPHAN_AGE_MS }));
    for (const { name, isRecent } of remove ? orphans : []) {
      const result = isRecent ? null : await store.perform({ kind: "delete", name });
      if (result?.kind === "failed") return refused(`the object store failed: ${result.what}`);
    }
    return { orphans, next: listed.next ?? "" };
  }
}

async function list(store: DirectStore, prefix: string, token: string | null) {
  const result = await store.perform({ kind: "list", prefix, token });
  return result.kind === "listed"
    ? result
    : refused(`the object store failed: ${(result as StoreFailure).what}`);
}

/** The store's clock is at least here. While a cluster has objects, it writes a claim every hour. */
function newestOf(objects: readonly ListedObject[]): number {
  return objects.reduce((newest, { writtenMs }) => Math.max(newest, writtenMs), 0);
}
