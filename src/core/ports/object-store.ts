// The object store to which topics offload their old records (src/core/offload/README.md). Every member
// of a cluster reaches the same one. Operations are independent of each other, and each completes
// exactly once, within the store's own time limit. A failed write or deletion may still happen later.

import type { FrozenBytes } from "../base/encoding/bytes.ts";

/** Names are relative to the store's address. Positions and lengths are those before encryption. */
export type StoreOperation =
  /**
   * The object's name is `prefix` followed by a hash of the content, so a write that arrives late
   * cannot replace other content. The store encrypts the object if it has a key.
   */
  | { readonly kind: "put"; readonly prefix: string; readonly parts: readonly Uint8Array[] }
  | {
      readonly kind: "get";
      readonly name: string;
      /** As `put` has answered it. */
      readonly keyId: string;
      readonly position: number;
      readonly length: number;
    }
  /** One page of the names with this prefix. `token` is null for the first page. */
  | { readonly kind: "list"; readonly prefix: string; readonly token: string | null }
  /** Succeeds if there is no such object, too. */
  | { readonly kind: "delete"; readonly name: string }
  /** Reads this member's key file again. It sends no request. */
  | { readonly kind: "keys" };

export interface ListedObject {
  readonly name: string;
  /** As stored, so after encryption. */
  readonly bytes: number;
  /** When it was written, by the store's clock. */
  readonly writtenMs: number;
}

export interface StoreFailure {
  readonly kind: "failed";
  /** "corrupt": decryption failed. "unavailable": anything else, also a key that is not at hand. */
  readonly reason: "missing" | "corrupt" | "unavailable";
  /** For operators. */
  readonly what: string;
}

export type StoreResult =
  /** `keyId` is empty if the object is not encrypted. */
  | { readonly kind: "stored"; readonly name: string; readonly keyId: string }
  /** There may be fewer bytes than were asked for. */
  | { readonly kind: "read"; readonly bytes: FrozenBytes }
  | {
      readonly kind: "listed";
      readonly objects: readonly ListedObject[];
      /** The token of the next page; null after the last. */
      readonly next: string | null;
    }
  | { readonly kind: "deleted" }
  /** `put` uses the first. There are none without a key file, and its line `none` has the empty id. */
  | { readonly kind: "keys"; readonly keyIds: readonly string[] }
  | StoreFailure;

export interface StoreRequest {
  readonly storeId: number;
  readonly operation: StoreOperation;
}

export interface StoreInbox {
  /** Never called from within `submit`. */
  storeDone(storeId: number, result: StoreResult): void;
}

export interface ObjectStorePort {
  attach(inbox: StoreInbox): void;
  submit(request: StoreRequest): void;
}
