// A key-value store as a StateMachine. It depends only on the records of the log, so it is the same
// on every node. Each record is one command, as JSON.

import { decodeBatch, type EntryHead, type FrozenBytes, type StateMachine } from "cairnlog/node";

export type Command = { readonly set: string; readonly to: string } | { readonly delete: string };

export function encodeCommand(command: Command): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(command));
}

/** Null for bytes that are not a command: any client may append to the log. */
function decodeCommand(value: Uint8Array): Command | null {
  try {
    const said = JSON.parse(new TextDecoder().decode(value)) as Record<string, unknown> | null;
    const isSet = typeof said?.["set"] === "string" && typeof said["to"] === "string";
    return isSet || typeof said?.["delete"] === "string" ? (said as Command) : null;
  } catch {
    return null;
  }
}

export class KeyValueMachine implements StateMachine {
  readonly #values = new Map<string, string>();

  get(key: string): string | null {
    return this.#values.get(key) ?? null;
  }

  /** All pairs in a fixed order, so that equal machines give equal texts. */
  describe(): string {
    return JSON.stringify([...this.#values].sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  apply(_head: EntryHead, body: FrozenBytes): void {
    for (const { value } of decodeBatch(body) ?? []) {
      const command = decodeCommand(value);
      if (command === null) continue;
      if ("set" in command) this.#values.set(command.set, command.to);
      else this.#values.delete(command.delete);
    }
  }

  snapshot(): Uint8Array {
    return new TextEncoder().encode(JSON.stringify([...this.#values]));
  }

  restore(snapshot: FrozenBytes): void {
    const values: [string, string][] = JSON.parse(new TextDecoder().decode(snapshot));
    this.#values.clear();
    for (const [key, value] of values) this.#values.set(key, value);
  }
}
