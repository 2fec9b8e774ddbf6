// Object storage in memory, with a clock that the test moves and failures that it asks for.

import type { ObjectPage, ObjectStore } from "../../src/adapters/object-store/object-store.ts";

const PAGE = 3;

export class MemoryStore implements ObjectStore {
  readonly name = "memory";
  readonly objects = new Map<string, { readonly bytes: Uint8Array; readonly writtenMs: number }>();
  readonly puts: string[] = [];
  nowMs = Date.parse("2026-01-31T12:00:00Z");
  /** The age at which a lifecycle rule is said to delete objects. */
  lifetimeMs: number | null = null;
  /** Called before each operation; may throw. */
  before: (operation: string, key: string) => void | Promise<void> = () => undefined;

  async get(key: string): Promise<Uint8Array | null> {
    await this.before("get", key);
    const found = this.objects.get(key);
    return found === undefined ? null : new Uint8Array(found.bytes);
  }

  async put(key: string, bytes: Uint8Array, isNew = false): Promise<boolean> {
    await this.before("put", key);
    if (isNew && this.objects.has(key)) return false;
    this.puts.push(key);
    this.objects.set(key, { bytes: new Uint8Array(bytes), writtenMs: this.nowMs });
    return true;
  }

  async list(prefix: string, token: string | null): Promise<ObjectPage> {
    await this.before("list", prefix);
    // As after a run of delete markers.
    if (token === null) return { objects: [], next: "" };
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && key > token);
    const objects = keys
      .sort()
      .slice(0, PAGE)
      .map((key) => {
        const { bytes = new Uint8Array(0), writtenMs = 0 } = this.objects.get(key) ?? {};
        return { key, bytes: bytes.length, writtenMs };
      });
    return { objects, next: objects[PAGE - 1]?.key ?? null };
  }

  async expiryOf(key: string): Promise<number | null> {
    const found = this.objects.get(key);
    if (found === undefined || this.lifetimeMs === null) return null;
    return found.writtenMs + this.lifetimeMs;
  }

  async remove(key: string): Promise<void> {
    await this.before("remove", key);
    this.objects.delete(key);
  }
}
