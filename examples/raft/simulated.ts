// Runs the counter's host in the simulator, through crashes, power losses and partitions. Clients add, read
// and change the members, and what they get must be linearizable.
//
//   node examples/raft/simulated.ts --seeds 100

import {
  type Process,
  type ProcessEvent,
  type ProcessOutput,
  type Protocol,
  simulate,
} from "cairnlog/sim";

import { CounterHost, type Ports, type Reply, type Request } from "./host.ts";

const FIRST_VOTERS = ["n0", "n1", "n2"];
const MEMBERSHIPS = [
  { voters: FIRST_VOTERS, learners: ["n3"] },
  { voters: ["n1", "n2", "n3"], learners: ["n0"] },
];

type Stored = { bytes: Uint8Array; replacesFile: boolean };

/** The simulator stores values by key, so the file is the writes since the last one that replaced it. */
class SimulatedHost implements Process<Uint8Array, Request, Reply>, Ports {
  host!: CounterHost;
  #nowMs = 0;
  #writes = 0;
  #outputs: ProcessOutput<Uint8Array, Reply>[] = [];
  readonly #syncs = new Map<number, () => void>();

  get deadline(): number {
    return this.host.member.deadlineMs;
  }

  step(nowMs: number, event: ProcessEvent<Uint8Array, Request>) {
    this.#nowMs = nowMs;
    if (event.kind === "start") this.#start(event.name, [...event.stored.values()] as Stored[]);
    else if (event.kind === "message") this.host.receive(event.message);
    else if (event.kind === "deadline") this.host.tick();
    else if (event.kind === "synced") this.#syncs.get(event.id)?.();
    else this.host.request(event.request, (answer) => this.#answer(event.id, answer));
    return this.#outputs.splice(0);
  }

  #start(name: string, writes: Stored[]): void {
    const current = writes.slice(writes.findLastIndex(({ replacesFile }) => replacesFile));
    const file = writes.length === 0 ? null : Buffer.concat(current.map(({ bytes }) => bytes));
    this.#writes = writes.length;
    this.host = new CounterHost(name, FIRST_VOTERS, file, this);
  }

  /** A call without an answer counts as one whose outcome is unknown. */
  #answer(id: number, answer: Reply): void {
    if ("value" in answer || answer.error !== "unknown")
      this.#outputs.push({ kind: "answer", id, answer });
  }

  now(): number {
    return this.#nowMs;
  }

  write({ bytes, replacesFile }: Stored, done: () => void): void {
    const id = this.#writes++;
    this.#syncs.set(id, done);
    this.#outputs.push(
      { kind: "write", key: `${id}`, value: { bytes, replacesFile } },
      { kind: "sync", id },
    );
  }

  send(to: string, message: Uint8Array): void {
    this.#outputs.push({ kind: "send", to, message });
  }
}

export const counter: Protocol<Uint8Array, Request, Reply, SimulatedHost> = {
  processes: 4,
  process: () => new SimulatedHost(),
  *request(nth, random) {
    const pick = <Item>(items: Item[]) => items[Math.floor(random() * items.length)] as Item;
    const request = pick<Request>([
      { add: nth + 1 },
      { add: nth + 1 },
      { get: true },
      { members: pick(MEMBERSHIPS) },
    ]);
    const reply = yield { to: pick([...FIRST_VOTERS, "n3"]), request };
    if (reply !== undefined && "error" in reply && reply.leader)
      yield { to: reply.leader, request };
  },
  model: {
    init: 0,
    step(state, request, seen) {
      const value = state as number;
      if ((seen !== undefined && "error" in seen) || "members" in request)
        return [value, seen as Reply];
      const next = "add" in request ? value + request.add : value;
      return [next, { value: next }];
    },
  },
  atEnd({ processes }) {
    const values = new Set(FIRST_VOTERS.map((name) => processes.get(name)?.host.value));
    return values.size === 1 ? null : `the members end with the values ${[...values]}`;
  },
  describe: ({ host }) => `${host.member.status().role} with ${host.value}`,
};

if (import.meta.main) process.exitCode = await simulate(counter);
