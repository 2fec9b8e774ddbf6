// A replicated counter on `cairnlog/raft`. The host has no file, socket or clock of its own, so the same
// code runs on a real machine (server.ts) and in the simulator (simulated.ts).

import { type RaftFileWrite, RaftMember, type RaftMembers } from "cairnlog/raft";

export type Request = { add: number } | { get: true } | { members: RaftMembers };
/** A request with an `error` had no effect, unless that is "unknown". */
export type Reply = { value: number } | { error: string; leader?: string | null };
type Respond = (reply: Reply) => void;

export interface Ports {
  now(): number;
  /** Calls `done` after the fsync. Writes are performed one after another. */
  write(write: RaftFileWrite, done: () => void): void;
  send(to: string, bytes: Uint8Array): void;
}

/** Small, so that snapshots are easy to see. */
const SNAPSHOT_EVERY = 8;

export class CounterHost {
  readonly member: RaftMember<Respond>;
  value = 0;
  readonly #ports: Ports;
  #commandsSinceSnapshot = 0;

  /** `file` is null at the first start. A member that is not among the first `voters` joins later. */
  constructor(id: string, voters: readonly string[], file: Uint8Array | null, ports: Ports) {
    this.#ports = ports;
    if (file !== null) this.member = RaftMember.restart({ id }, file, ports.now());
    else if (voters.includes(id)) this.member = RaftMember.bootstrap({ id, voters }, ports.now());
    else this.member = RaftMember.join({ id }, ports.now());
    this.#work();
  }

  request(request: Request, respond: Respond): void {
    const now = this.#ports.now();
    if ("add" in request) this.member.propose(now, encode(request.add), respond);
    else if ("members" in request) this.member.changeMembers(now, request.members, respond);
    else this.member.read(now, respond);
    this.#work();
  }

  receive(bytes: Uint8Array): void {
    this.member.receive(this.#ports.now(), bytes);
    this.#work();
  }

  /** Call it at `member.deadlineMs`. */
  tick(): void {
    this.member.tick(this.#ports.now());
    this.#work();
  }

  #persisted(id: number): void {
    this.member.persisted(this.#ports.now(), id);
    this.#work();
  }

  #work(): void {
    for (let ready = this.member.takeReady(); ready !== null; ready = this.member.takeReady()) {
      const { write, messages, snapshot, commands, answers } = ready;
      if (write !== null) this.#ports.write(write, () => this.#persisted(write.id));
      for (const { to, bytes } of messages) this.#ports.send(to, bytes);
      if (snapshot !== null) this.value = decode(snapshot);
      for (const { body, caller: respond } of commands) {
        this.value += decode(body);
        respond?.({ value: this.value });
      }
      for (const answer of answers) {
        if (answer.kind === "done") answer.caller({ value: this.value });
        else if (answer.kind === "unknown") answer.caller({ error: "unknown" });
        else answer.caller({ error: answer.why, leader: answer.leader });
      }
      this.#commandsSinceSnapshot += commands.length;
      if (this.#commandsSinceSnapshot < SNAPSHOT_EVERY) continue;
      this.#commandsSinceSnapshot = 0;
      this.member.compact(this.#ports.now(), encode(this.value));
    }
  }
}

const encode = (value: number): Uint8Array => Buffer.from(`${value}`);
const decode = (bytes: Uint8Array): number => Number(Buffer.from(bytes).toString());
