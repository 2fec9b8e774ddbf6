// The cluster of one run, and what the tool does to it: it looks for unfinished work, exports the
// topics, evicts a process, and crashes the leader.

import { connect } from "node:net";
import { Frames } from "../../api/kafka/broker/frames.ts";
import { decodeResponse, encodeRequest } from "../../api/kafka/protocol/client-messages.ts";
import { ERROR } from "../../api/kafka/protocol/error-codes.ts";
import { LeaveGroup } from "../../api/kafka/protocol/group-apis.ts";
import { jsonOf } from "../../terminal/notation/record-json.ts";
import type { ClientView } from "../proxy/client-view.ts";
import { LOOPBACK, portOf } from "../proxy/proxy-server.ts";
import type { TestCluster } from "../test-cluster.ts";
import type { TestOptions } from "./options.ts";
import { until } from "./waiting.ts";

const COMMITTED = { ifHeld: "end", ifTrimmed: "earliest" } as const;
const EVICTION_MS = 5000;

export class RunCluster {
  readonly nodes: TestCluster;
  readonly #options: TestOptions;
  readonly #signal: AbortSignal;
  /** Calls run one after another, so that none of the tool's own meets the crash of a leader. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(nodes: TestCluster, options: TestOptions, signal: AbortSignal) {
    this.nodes = nodes;
    this.#options = options;
    this.#signal = signal;
  }

  /** Whether one of these groups has records left, or a transaction is open that is not excused. */
  hasLag(consumed: ClientView["consumed"], excused: readonly string[] = []): Promise<boolean> {
    const { client } = this.nodes;
    return this.#inTurn(async () => {
      if ((await client.listTransactions()).some(({ id }) => !excused.includes(id))) return true;
      const existing = new Set((await client.listTopics()).map(({ name }) => name));
      for (const [group, topics] of consumed) {
        for (const topic of topics) {
          if (!existing.has(topic) || this.#options.ignoredTopics.includes(topic)) continue;
          const from = await client.group(group).committed(topic);
          // Comparing offsets would not do, because the last ones may be aborted or markers.
          const options = { ...COMMITTED, from, limit: 1, onBeyondEnd: () => undefined };
          for await (const _ of client.topic(topic).read(options)) return true;
        }
      }
      return false;
    });
  }

  /** Returns the committed records of each topic, as `cairn consume --json` prints them. */
  exportTopics(): Promise<Map<string, string>> {
    const { client } = this.nodes;
    return this.#inTurn(async () => {
      const texts = new Map<string, string>();
      for (const { name } of await client.listTopics()) {
        if (name === "default") continue;
        let text = "";
        for await (const record of client.topic(name).read(COMMITTED))
          text += `${jsonOf(record)}\n`;
        texts.set(name, text);
      }
      return texts;
    });
  }

  /** Returns the number of committed records in each topic. */
  async countRecords(): Promise<Map<string, number>> {
    const texts = [...(await this.exportTopics())];
    return new Map(texts.map(([topic, text]) => [topic, text.split("\n").length - 1]));
  }

  /** Does now what the timeout of a client's transactions would do later. */
  expireTransactions({ transactionalIds }: ClientView): Promise<void> {
    const { client } = this.nodes;
    return this.#inTurn(async () => {
      for (const { id } of transactionalIds.size > 0 ? await client.listTransactions() : []) {
        // The transaction may have ended meanwhile.
        if (transactionalIds.has(id)) await client.abortTransaction(id).catch(() => undefined);
      }
    });
  }

  /** Does now what the timeout of a client's sessions would do later. */
  expireSessions({ groupsByMember }: ClientView): Promise<void> {
    return this.#inTurn(async () => {
      for (const [member, group] of groupsByMember)
        await until(EVICTION_MS, () => this.#leave(group, member).catch(() => false), this.#signal);
      groupsByMember.clear();
    });
  }

  /** Kills the leader, and starts it again after `whileDown`. */
  crashLeader(whileDown: () => Promise<void>): Promise<void> {
    return this.#inTurn(async () => {
      const leader = await this.nodes.leader();
      await this.nodes.kill(leader);
      await whileDown();
      await this.nodes.restart(leader);
      await this.nodes.leader();
    });
  }

  /** Returns false if the coordinator is not ready. */
  async #leave(groupId: string, memberId: string): Promise<boolean> {
    const { names, kafkaBrokers } = this.nodes;
    const leader = kafkaBrokers[names.indexOf(await this.nodes.leader())] as string;
    const header = { version: 3, correlationId: 1, clientId: "cairn-test" };
    const socket = connect(portOf(leader), LOOPBACK);
    socket.setTimeout(EVICTION_MS, () => socket.destroy());
    socket.write(
      Buffer.concat(encodeRequest(LeaveGroup, header, { groupId, members: [{ memberId }] })),
    );
    const frames = new Frames();
    for await (const chunk of socket) {
      frames.push(chunk);
      const frame = frames.take();
      if (frame !== null)
        return decodeResponse(LeaveGroup, header.version, frame).response.errorCode === ERROR.none;
    }
    return false;
  }

  #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    const done = this.#last.then(() => this.#signal.throwIfAborted()).then(work);
    this.#last = done.catch(() => undefined);
    return done;
  }
}
