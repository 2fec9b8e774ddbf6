// A folder of an object store, as a store of its own.

import type { ObjectPage, ObjectStore, PartialRead } from "./object-store.ts";

export class Subfolder implements ObjectStore {
  readonly name: string;
  readonly #store: ObjectStore;
  readonly #prefix: string;

  /** `folder` has no slash at its ends. */
  constructor(store: ObjectStore, folder: string) {
    this.name = `${store.name}/${folder}`;
    this.#store = store;
    this.#prefix = `${folder}/`;
  }

  get(key: string, download?: PartialRead): Promise<Uint8Array | null> {
    return this.#store.get(this.#prefix + key, download);
  }

  put(key: string, bytes: Uint8Array, isNew?: boolean): Promise<boolean> {
    return this.#store.put(this.#prefix + key, bytes, isNew);
  }

  async list(prefix: string, token: string | null): Promise<ObjectPage> {
    const { objects, next } = await this.#store.list(this.#prefix + prefix, token);
    const { length } = this.#prefix;
    return { objects: objects.map((each) => ({ ...each, key: each.key.slice(length) })), next };
  }

  expiryOf(key: string): Promise<number | null> {
    return this.#store.expiryOf(this.#prefix + key);
  }

  remove(key: string): Promise<void> {
    return this.#store.remove(this.#prefix + key);
  }
}
