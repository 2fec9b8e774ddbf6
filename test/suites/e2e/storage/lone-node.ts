// One real agent with a Kafka listener and REST that is backed up, lost and restored at the same addresses.

import { expect, onTestFinished } from "vitest";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { type CairnClient, connect } from "../../../../src/client/client.ts";
import { cairn, type Running, start } from "../program.ts";

export class LoneNode {
  readonly address: string;
  readonly broker: string;
  /** The URL of its REST port. */
  readonly rest: string;
  /** Connects anew after each start. */
  client!: CairnClient;
  readonly #cwd: string;
  #agent!: Running;

  private constructor(cwd: string, [rpc, kafka, rest]: readonly number[]) {
    this.#cwd = cwd;
    this.address = `127.0.0.1:${rpc}`;
    this.broker = `127.0.0.1:${kafka}`;
    this.rest = `http://127.0.0.1:${rest}`;
  }

  /** Its directories and backups are named relative to `cwd`. */
  static async start(cwd: string, directory: string): Promise<LoneNode> {
    const node = new LoneNode(cwd, await findFreePorts(3));
    await node.start(directory);
    onTestFinished(() => node.kill());
    return node;
  }

  async start(directory: string): Promise<void> {
    const flags = `agent --node-name n1 --data-dir ${directory} --peers n1=${this.address} --allow-everyone
      --bootstrap-wait-ms 0 --kafka-listeners PLAINTEXT://${this.broker}
      --kafka-advertised-listeners PLAINTEXT://${this.broker} --rest-addr ${new URL(this.rest).host}`;
    this.#agent = start(flags.split(/\s+/), { cwd: this.#cwd });
    await this.#agent.says(/became-leader/);
    this.client = connect({ addresses: [this.address] });
  }

  async kill(): Promise<void> {
    this.client.close();
    this.#agent.child.kill("SIGKILL");
    await this.#agent.ended;
  }

  /** Runs a command that must succeed, and returns its output. */
  async run(line: string): Promise<string> {
    const { code, stdout, stderr } = await cairn(line.split(" "), { cwd: this.#cwd });
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  }

  /** The same for a command that asks the node. */
  ask(line: string): Promise<string> {
    return this.run(`${line} --addr ${this.address} --plaintext`);
  }

  /** Loses the node, and starts it on a restored backup. Returns the command's output. */
  async restore(backup: string, directory: string, ...flags: string[]): Promise<string> {
    await this.kill();
    const printed = await this.run(["restore", backup, directory, ...flags].join(" "));
    await this.start(directory);
    return printed;
  }

  /** Appends the values PREFIX-0 and so on to partition 0, with themselves as keys. Returns their first offset. */
  async append(topic: string, prefix: string, count: number): Promise<number> {
    const records = numbered(prefix, count).map((value) => ({ key: value, value }));
    const [first] = await this.client.topic(topic).append(records, { partition: 0 });
    return first?.offset ?? -1;
  }

  /** The group's position in each partition, and how far it is behind. */
  async findPositions(group: string): Promise<{ offset: number; lag: number }[]> {
    const found = (await this.client.listGroups()).find(({ name }) => name === group);
    return (found?.positions ?? []).map(({ offset, startOffset, endOffset }) => ({
      offset: offset ?? startOffset,
      lag: endOffset - (offset ?? startOffset),
    }));
  }

  async findLags(group: string): Promise<number[]> {
    return (await this.findPositions(group)).map(({ lag }) => lag);
  }

  async read(topic: string, from = 0): Promise<string[]> {
    const values: string[] = [];
    for await (const record of this.client.topic(topic).read({ partition: 0, from }))
      values.push(record.text());
    return values;
  }
}

export function numbered(prefix: string, length: number): string[] {
  return Array.from({ length }, (_, nth) => `${prefix}-${nth}`);
}
