// Clients of protocols that wait for answers, and replies that reach a later life.

import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { expect, test } from "vitest";
import {
  type Process,
  type ProcessEvent,
  type ProcessOutput,
  type Protocol,
  planOf,
  runProtocol,
  simulate,
} from "../../../sim/sim.ts";

type Request = "get" | { from: number; to: number };
type Message = { ask: number } | { reply: number; value: number };
type Answer = number | boolean;

/** n0 keeps a number. n1 passes reads on to it, with numbers that may repeat after a restart. */
class Store implements Process<Message, Request, Answer> {
  #value = 0;
  #next = 0;
  readonly #asked = new Map<number, number>();
  readonly #unsynced: ProcessOutput<Message, Answer>[] = [];
  readonly #name: string;
  readonly #repeatsNumbers: boolean;

  constructor(name: string, repeatsNumbers: boolean) {
    this.#name = name;
    this.#repeatsNumbers = repeatsNumbers;
  }

  step(_: number, event: ProcessEvent<Message, Request>): ProcessOutput<Message, Answer>[] {
    if (event.kind === "start") {
      this.#value = Number(event.stored.get("value") ?? 0);
      this.#next = this.#repeatsNumbers ? 0 : Math.floor(event.random() * 2 ** 30);
    } else if (event.kind === "synced") return this.#unsynced.splice(0, 1);
    else if (event.kind === "request") return this.#serve(event.id, event.request);
    else if (event.kind === "message" && "ask" in event.message) {
      const message = { reply: event.message.ask, value: this.#value };
      return this.#afterSync({ kind: "send", to: "n1", message });
    } else if (event.kind === "message" && "reply" in event.message) {
      const id = this.#asked.get(event.message.reply);
      if (id !== undefined) return [{ kind: "answer", id, answer: event.message.value }];
    }
    return [];
  }

  #serve(id: number, request: Request): ProcessOutput<Message, Answer>[] {
    if (this.#name === "n1" || request === "get") {
      this.#asked.set(this.#next, id);
      return [{ kind: "send", to: "n0", message: { ask: this.#next++ } }];
    }
    const answer = request.from === this.#value;
    if (answer) this.#value = request.to;
    const write = { kind: "write", key: "value", value: this.#value } as const;
    return [write, ...this.#afterSync({ kind: "answer", id, answer })];
  }

  #afterSync(output: ProcessOutput<Message, Answer>): ProcessOutput<Message, Answer>[] {
    this.#unsynced.push(output);
    return [{ kind: "sync", id: 0 }];
  }
}

const store = (repeatsNumbers: boolean): Protocol<Message, Request, Answer> => ({
  processes: 2,
  process: (name) => new Store(name, repeatsNumbers),
  *request() {
    let from = yield { to: "n1", request: "get", timeoutMs: 200 };
    while (from === undefined) {
      yield { sleepMs: 50 };
      from = yield { to: "n1", request: "get", timeoutMs: 200 };
    }
    yield { to: "n0", request: { from: Number(from), to: Number(from) + 1 } };
  },
  model: {
    init: 0,
    step(value: number, request) {
      if (request === "get") return [value, value];
      return request.from === value ? [request.to, true] : [value, false];
    },
  },
});

const plan = planOf({
  format: 1,
  seed: "a",
  nodes: 2,
  operations: [{ kind: "append", client: 0, atMs: 100, times: 4, everyMs: 200 }],
  mishaps: [{ kind: "crash", node: 1, how: "process", atMs: 250, downMs: 200 }],
  healAtMs: 2000,
});

test("a client acts on an answer, retries after a timeout, and begins no job while it is busy", () => {
  const { verdict, calls } = runProtocol(store(false), plan);
  expect(verdict).toBe("pass");
  expect(calls.map(({ request, answer }) => [request, answer])).toEqual([
    ["get", 0],
    [{ from: 0, to: 1 }, true],
    ["get", null],
    ["get", 1],
    [{ from: 1, to: 2 }, true],
    ["get", 2],
    [{ from: 2, to: 3 }, true],
  ]);
  expect(calls[3]?.askedAt).toBe(300 + 200 + 50);
});

test("a search finds request numbers that repeat after a restart, and passes the fix", async () => {
  using folder = mkdtempDisposableSync(path.join(tmpdir(), "cairn-clients-"));
  const args = ["--seeds", "20", "--out", path.join(folder.path, "shrunk.json")];
  const lines: string[] = [];
  expect(await simulate(store(true), args, (line) => lines.push(line))).toBe(1);
  expect(lines.join("\n")).toMatch(/not linearizable.*'get' returns \d/s);
  expect(await simulate(store(false), args, () => undefined)).toBe(0);
});

test.each([
  [async () => ({ to: "n0" }), /cannot be async/],
  [() => [{ sleepMs: -1 }].values(), /sleepMs must be/],
  [() => [{ to: "n7" }].values(), /for n7, which does not exist/],
])("a mistake of a client is named: %#", (request, message) => {
  const { violation } = runProtocol({ ...store(false), request: request as never }, plan);
  expect(violation?.what).toMatch(message);
});

test("a protocol that promises nothing is refused", () => {
  const { model: _, ...unchecked } = store(false);
  expect(() => runProtocol(unchecked, plan)).toThrow(/nothing is checked/);
});
