// Requests of operators about the objects in which topics keep their old records.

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
import { type Done, doneIf, type Faulted, faultOf, type NodeRequests } from "../node-requests.ts";

/** The node's object store, for work that the node need not know of. */
export interface DirectStore {
  perform(operation: StoreOperation): Promise<StoreResult>;
}

/** A younger object may be an upload that a new leader does not know of yet. */
const ORPHAN_AGE_MS = 24 * 3_600_000;

const refused = (what: string): Faulted => ({
  kind: "fault",
  fault: { code: "change-refused", what },
});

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

  async adopt(caller: Caller, isCopy: boolean): Promise<Done | Faulted> {
    const fault = this.#access.refusal(caller, ADMIN);
    if (fault !== null) return { kind: "fault", fault };
    return doneIf(await this.#node.ask(caller, { kind: "adopt-objects", isCopy }), "done");
  }

  /** The store is listed before the log is asked, so an object that gets listed meanwhile is no orphan. */
  async findOrphans(
    caller: Caller,
    { page, remove }: FindOrphansRequest,
  ): Promise<FindOrphansResponse | Faulted> {
    const fault =
      this.#access.refusal(caller, ADMIN) ?? (await this.#node.freshen(caller, "leader"));
    if (fault !== null) return { kind: "fault", fault };
    const [store, writer] = [this.#store, this.status?.writer];
    if (store === null || writer === undefined) return refused(NO_STORE);
    const claimsFolder = `${writer}/claims/`;
    const listed = await list(store, `${writer}/`, page || null);
    if (listed.kind === "fault") return listed;
    const claims = await list(store, claimsFolder, null);
    if (claims.kind === "fault") return claims;
    const objects = listed.objects.filter(({ name }) => !name.startsWith(claimsFolder));
    const names = [...objects, ...claims.objects].map(({ name }) => name);
    const stale = await this.#node.freshen(caller, "linearizable");
    if (stale !== null) return { kind: "fault", fault: stale };
    const answer = await this.#node.ask(caller, { kind: "find-unlisted", names });
    if (answer.kind !== "unlisted") return { kind: "fault", fault: faultOf(answer) };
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
