// A protocol of your own in the simulator: what you write, and what the simulator gives it.
//
// A process is a state machine. It has no clock, network, disk or randomness of its own: everything
// that happens to it is an event, and everything that it does is an output. So a run depends only
// on its plan, and every failure can be repeated.

import type { SequentialModel } from "../linearizability/model.ts";

/** Random numbers from 0 up to, not including, 1. They are drawn from the seed of the plan. */
export type Random = () => number;

/** What happens to a process. */
export type ProcessEvent<Message = unknown, Request = unknown> =
  /** The first event of each life. */
  | {
      readonly kind: "start";
      readonly name: string;
      /** The names of the other processes. */
      readonly peers: readonly string[];
      /** The values that earlier lives wrote, as far as they survived. They are durable now. */
      readonly stored: ReadonlyMap<string, unknown>;
      readonly random: Random;
    }
  /** Messages may be lost, repeated, late, and overtake each other. */
  | { readonly kind: "message"; readonly from: string; readonly message: Message }
  /** A client asks. */
  | { readonly kind: "request"; readonly id: number; readonly request: Request }
  /** Everything that was written before this `sync` survives a power loss. */
  | { readonly kind: "synced"; readonly id: number }
  /** The deadline of the process has come. */
  | { readonly kind: "deadline" };

/** What a process does. The outputs of one step are performed in their order. */
export type ProcessOutput<Message = unknown, Answer = unknown> =
  | { readonly kind: "send"; readonly to: string; readonly message: Message }
  /** Stores a value under a key. Until a `sync` has completed, a power loss may undo it. */
  | { readonly kind: "write"; readonly key: string; readonly value: unknown }
  /** Makes all earlier writes durable. The event `synced` with this id follows. */
  | { readonly kind: "sync"; readonly id: number }
  /** Answers a client's request. */
  | { readonly kind: "answer"; readonly id: number; readonly answer: Answer };

/**
 * One life of a process. It is made anew at each start, and knows only what it has stored.
 * Messages, requests, answers and stored values are plain data, as JSON has it, or bytes.
 */
export interface Process<Message = unknown, Request = unknown, Answer = unknown> {
  /** `now` is a monotonic clock in milliseconds, from an arbitrary start. Its speed may be off. */
  step(
    now: number,
    event: ProcessEvent<Message, Request>,
  ): readonly ProcessOutput<Message, Answer>[];
  /** When the process gets the event `deadline`. Read after each step; absent or null: never. */
  readonly deadline?: number | null;
}

/** A request of a client, and the process that gets it. */
export interface ClientStep<Request = unknown> {
  readonly to: string;
  readonly request: Request;
  /** How long a `yield` waits for the answer. Default 1,000. */
  readonly timeoutMs?: number;
}

/** What a client does if it waits for answers. Each `yield` gives the answer, or undefined after its timeout. */
export type ClientJob<Request = unknown, Answer = unknown> = Generator<
  ClientStep<Request> | { readonly sleepMs: number },
  void,
  Answer | undefined
>;

/** What a client asked, and what it got. */
export interface ProtocolCall<Request = unknown, Answer = unknown> {
  /** Its number in the plan. */
  readonly client: number;
  readonly to: string;
  readonly request: Request;
  /** In milliseconds of the run. */
  readonly askedAt: number;
  answer: Answer | null;
  /** Null if there was no answer. The request may have had an effect all the same. */
  answeredAt: number | null;
}

/** What invariants can see. */
export interface ProtocolView<P, Request = unknown, Answer = unknown> {
  /** Milliseconds since the run began. */
  readonly now: number;
  /** All processes that are up, by name, as they are. Do not change them. */
  readonly processes: ReadonlyMap<string, P>;
  /** In the order in which they were asked. */
  readonly calls: readonly ProtocolCall<Request, Answer>[];
  /** For an invariant that needs history. Unlike a variable, it is empty when a run begins. */
  readonly memory: Map<unknown, unknown>;
}

/** A protocol, its clients, and what it promises. */
export interface Protocol<
  Message = unknown,
  Request = unknown,
  Answer = unknown,
  P extends Process<Message, Request, Answer> = Process<Message, Request, Answer>,
> {
  /** Processes are named n0, n1 and so on. */
  readonly processes: number;
  /** Makes the process for one life. */
  process(name: string): P;
  /**
   * The `nth` job of the clients, from 0: one request, or a generator that yields requests and acts on
   * their answers. Absent: there are no clients.
   */
  request?(nth: number, random: Random): ClientStep<Request> | ClientJob<Request, Answer>;
  /** At the end of a run, the requests and their answers must be linearizable for this model. */
  readonly model?: SequentialModel<unknown, Request, Answer>;
  /** Called after every step: what is wrong, in a sentence; null if nothing is. */
  invariant?(view: ProtocolView<P, Request, Answer>): string | null;
  /** Called 10 seconds after all faults have ended: what is still missing; null if nothing is. */
  atEnd?(view: ProtocolView<P, Request, Answer>): string | null;
  /** The state of a process in a few words, for rows and pictures. */
  describe?(process: P): string;
}
