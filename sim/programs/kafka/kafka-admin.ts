// A tool that sends the requests of tool-requests.ts in drawn versions, and goes on whatever they
// answer. It makes two changes at once, and then asks the leader and its predecessor about them. It
// asks a new leader in the instant of its election. sim/checks/kafka checks the responses.

import { NO_UUID } from "../../../src/api/kafka/protocol/schema.ts";
import type { SimComputer } from "../../cluster/computer.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import { type ProgramEnvironment, sleep } from "../program-host.ts";
import { repeat, topicOf } from "../schedule.ts";
import { ProgramSend } from "../send.ts";
import type { ServedRecords } from "../served-records.ts";
import {
  CREATE_TOPIC,
  INIT_PRODUCER,
  SUBJECTS,
  type Tool,
  type ToolStep,
  type ToolSubject,
  VISIBLE_CHANGES,
  ZOMBIE_COMMITS,
} from "./tool-requests.ts";

/** Longer than most pauses, so that a leader which wakes up finds requests. */
const TIMEOUT_MS = 2500;
/** The program goes on without the responses after this time. */
const WAIT_MS = 150;

/** A tool that knows nothing yet. `id` is its number in the history. */
export function toolOf(environment: ProgramEnvironment, id: number, served: ServedRecords): Tool {
  const [{ prng }, name] = [environment, `tool-${id}`];
  const producer = { producerId: 1, producerEpoch: 0 };
  return {
    ...{ prng, name, producer, topicId: NO_UUID, leaderEpoch: -1 },
    reads: { topic: name, group: name, id: name },
    marker: { ...producer, topics: [{ name, partitionIndexes: [0] }] },
    newSend: (partition) => {
      // The tool relies on no earlier offset or sequence, so a restored cluster may serve it.
      environment.context.history.beginAnew(id);
      return new ProgramSend(environment, served, id, {
        topic: name,
        partition,
        count: 2,
        bytes: 16,
      });
    },
  };
}

export class KafkaAdmin {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"kafka-admin">;
  readonly #tool: Tool;
  readonly #requests: Promise<unknown>[] = [];
  #leader: SimComputer | null = null;
  #deposed: SimComputer | null = null;
  #isActive = false;

  constructor(
    environment: ProgramEnvironment,
    planned: ProgramOf<"kafka-admin">,
    id: number,
    served: ServedRecords,
  ) {
    this.#environment = environment;
    this.#planned = planned;
    this.#tool = toolOf(environment, id, served);
  }

  async run(): Promise<void> {
    const { prng, whenElected } = this.#environment;
    whenElected((leader) => this.#elected(leader));
    await repeat(this.#environment, this.#planned, async () => {
      if (!this.#isActive) await this.#send([CREATE_TOPIC, INIT_PRODUCER], this.#leader);
      this.#isActive = true;
      await this.#examine(prng.pick(SUBJECTS));
      if (prng.chance(1, 4)) await this.#sendInOrder(ZOMBIE_COMMITS, this.#leader);
    });
    this.#isActive = false;
    for (const request of this.#requests) await request;
  }

  #elected(leader: SimComputer): void {
    const { prng, context } = this.#environment;
    if (leader !== this.#leader) this.#deposed = this.#leader;
    this.#leader = leader;
    if (!this.#isActive || context.isClosing) return;
    for (const subject of prng.shuffled(SUBJECTS).slice(0, 2))
      this.#requests.push(this.#send(subject.reads, leader), this.#examine(subject));
    if (this.#deposed?.raft?.role === "leader")
      this.#requests.push(this.#askStaleLeader(this.#deposed));
  }

  /** A leader rarely misses the election of its successor, so this one is asked every question. */
  async #askStaleLeader(stale: SimComputer): Promise<void> {
    const { name, reads } = this.#tool;
    await this.#sendInOrder(VISIBLE_CHANGES, this.#leader);
    Object.assign(reads, { topic: name, group: name, id: name });
    await this.#send(
      SUBJECTS.flatMap((subject) => subject.reads),
      stale,
    );
  }

  async #sendInOrder(steps: readonly ToolStep[], node: SimComputer | null): Promise<void> {
    for (const step of steps) await this.#send([step], node);
  }

  async #examine({ changes, reads }: ToolSubject): Promise<void> {
    const { prng } = this.#environment;
    const { name } = this.#tool;
    const topic = prng.pick([name, name, topicOf(this.#planned)]);
    Object.assign(this.#tool.reads, { topic }, prng.chance(1, 3) && { group: name, id: name });
    const anyOr = (node: SimComputer | null) => (prng.chance(1, 5) ? null : node);
    await Promise.all([0, 1].map(() => this.#send([prng.pick(changes)], anyOr(this.#leader))));
    const some = prng.shuffled(reads).slice(0, 2);
    if (prng.chance(1, 2)) some.push(prng.pick(changes));
    void this.#send(some, anyOr(this.#deposed));
    await this.#send(some.slice(0, 2), this.#leader);
  }

  /** Each request has its own connection, so none waits for another. Null is any node. */
  async #send(steps: readonly ToolStep[], node: SimComputer | null): Promise<void> {
    const { prng, context, dialKafka } = this.#environment;
    if (context.isClosing) return;
    const requests = steps.map(async ({ api, run }) => {
      const socket = dialKafka((node ?? prng.pick(context.computers)).address);
      if (socket === null) return;
      const version = prng.between(...api.versions);
      await run(this.#tool, (request) => socket.send(api, request, TIMEOUT_MS, version), version);
      socket.close();
    });
    this.#requests.push(...requests);
    await Promise.race([Promise.all(requests), sleep(WAIT_MS)]);
  }
}
