// A replicated key-value store on an embedded node. server.ts gives it a real node, and property.ts
// a simulated one.

import type { EmbeddedNode } from "cairnlog/node";

import { type Command, encodeCommand, type KeyValueMachine } from "./machine.ts";

export class Store {
  readonly #node: EmbeddedNode<KeyValueMachine>;

  constructor(node: EmbeddedNode<KeyValueMachine>) {
    this.#node = node;
  }

  set(key: string, value: string): Promise<void> {
    return this.#write({ set: key, to: value });
  }

  delete(key: string): Promise<void> {
    return this.#write({ delete: key });
  }

  async get(key: string): Promise<string | null> {
    return (await this.#current()).get(key);
  }

  async dump(): Promise<string> {
    return (await this.#current()).describe();
  }

  /** Resolves once a majority has the command on disk. */
  async #write(command: Command): Promise<void> {
    await this.#node.append([{ value: encodeCommand(command) }]);
  }

  /** The machine, once it has every write that any member acknowledged before this call. */
  async #current(): Promise<KeyValueMachine> {
    await this.#node.linearizable(); // without this line, property.ts finds a stale read
    return this.#node.machine;
  }
}
