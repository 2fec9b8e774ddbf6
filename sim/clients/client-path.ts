// Carries requests and answers between clients and nodes. They take time, get lost or arrive late,
// and a connection breaks when its node goes down.

import type { Fault } from "../../src/core/base/faults.ts";
import type { RequestId, WallMs } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type { NodeStatus } from "../../src/core/ports/client-requests.ts";
import type { SimComputer } from "../cluster/computer.ts";
import type { ShortAnswer, ShortRequest } from "../cluster/requests.ts";
import type { NetworkProfile } from "../plan/plan.ts";
import { drawExponential } from "../world/exponential.ts";
import type { SimNetwork } from "../world/sim-network.ts";
import type { Timeline } from "../world/timeline.ts";

/**
 * An answer with the life and the cluster of the node that gave it; null if the connection broke
 * first.
 */
export type NodeReply = {
  readonly answer: ShortAnswer;
  readonly life: number;
  /** Null if the node has none yet, or if the run has only one cluster. */
  readonly cluster: string | null;
} | null;

/** The request was refused before it reached the node. */
export interface RefusedOnPath {
  readonly kind: "refused";
  readonly fault: Fault;
}

/** Makes the request when it arrives, with the wall clock and status that the node has then. */
export type RequestMaker = (
  requestId: RequestId,
  wall: WallMs,
  status: () => NodeStatus,
) => ShortRequest | RefusedOnPath;

/** A request, and another one that the same life of the node must answer successfully before. */
interface Asked {
  readonly requestId: RequestId;
  readonly make: RequestMaker;
  readonly first: RequestMaker | null;
  readonly reply: (reply: NodeReply) => void;
}

interface Waiting {
  readonly computer: SimComputer;
  readonly life: number;
  readonly asked: Asked;
  readonly request: ShortRequest;
}

/** How often, in per cent, a request that was answered arrives again. */
const REPEATED_PERCENT = 15;

const LATE_MIN_MICROS = 50_000;
const LATE_MEAN_MICROS = 400_000;

export class ClientPath {
  readonly #timeline: Timeline;
  readonly #profile: NetworkProfile;
  readonly #prng: Prng;
  readonly #waiting = new Map<RequestId, Waiting>();
  #nextRequest = 1;
  /** False after healing: nothing is lost or late any more. */
  isRough = true;
  /** The network whose storms also strike clients; null if none do. */
  weather: Pick<SimNetwork, "storm"> | null = null;
  readonly #hasOthers: boolean;

  /** `hasOthers`: the run may have several clusters. */
  constructor(timeline: Timeline, profile: NetworkProfile, prng: Prng, hasOthers: boolean) {
    this.#timeline = timeline;
    this.#profile = profile;
    this.#prng = prng;
    this.#hasOthers = hasOthers;
  }

  /**
   * Sends a request to a node. `reply` is called at most once, and never if something is lost. With
   * `first`, the node is asked that before, and the request only follows a successful answer.
   */
  ask(
    computer: SimComputer,
    make: RequestMaker,
    reply: (reply: NodeReply) => void,
    first: RequestMaker | null = null,
  ): RequestId {
    const requestId = this.#nextRequest++ as RequestId;
    const asked = { requestId, make, first, reply };
    const delay = this.drawDelay();
    if (delay !== null) this.#timeline.after(delay, () => this.#arrive(computer, asked));
    return requestId;
  }

  /** Sends requests over one connection: all of them arrive in order, or none. */
  askInOrder(
    computer: SimComputer,
    requests: readonly {
      readonly make: RequestMaker;
      readonly reply: (reply: NodeReply) => void;
    }[],
  ): void {
    const asked = requests.map(({ make, reply }) => {
      return { requestId: this.#nextRequest++ as RequestId, make, first: null, reply };
    });
    const delay = this.drawDelay();
    if (delay === null) return;
    this.#timeline.after(delay, () => {
      for (const one of asked) this.#arrive(computer, one);
    });
  }

  /** Carries an answer back to the client that waits for it. */
  answered(computer: SimComputer, answer: ShortAnswer): void {
    const waiting = this.#waiting.get(answer.requestId);
    if (waiting === undefined) return;
    this.#waiting.delete(answer.requestId);
    const { asked, life, request } = waiting;
    if (answer.kind !== "fault") this.#maybeRepeat(computer, request);
    if (asked.first === null || answer.kind === "fault") {
      this.#carryBack(computer, answer, asked.reply);
      return;
    }
    // Like the service, sends the second request only after the node's turn.
    this.#timeline.after(0, () => {
      if (computer.host === null || computer.life !== life) this.#breakOff(asked);
      else {
        const { requestId, make, reply } = asked;
        this.#arrive(computer, { requestId, make, first: null, reply });
      }
    });
  }

  /**
   * Sometimes delivers a copy of a request after its answer, as a proxy does that has tried twice.
   * Only requests are repeated that must not take effect again: a guarded commit of a cursor, and a
   * change of members that is complete.
   */
  #maybeRepeat(computer: SimComputer, request: ShortRequest): void {
    const isGuarded = request.kind === "append" && request.expectedCursor !== undefined;
    if (!isGuarded && request.kind !== "change-membership") return;
    if (!this.isRough || this.#profile.duplicatePerMille === 0) return;
    if (!this.#prng.chance(REPEATED_PERCENT, 100)) return;
    const requestId = this.#nextRequest++ as RequestId;
    // A later copy of a change could undo the next one.
    const delay = isGuarded ? this.#drawLate() : 1;
    this.#timeline.after(delay, () => {
      if (!computer.isPaused) computer.offer(copyOf(request, requestId));
    });
  }

  #drawLate(): number {
    return LATE_MIN_MICROS + drawExponential(this.#prng, LATE_MEAN_MICROS);
  }

  /** The node is down. Waiting clients learn that the connection broke, or wait in vain. */
  broke(computer: SimComputer): void {
    for (const [requestId, waiting] of this.#waiting) {
      if (waiting.computer !== computer) continue;
      this.#waiting.delete(requestId);
      this.#breakOff(waiting.asked);
    }
  }

  #breakOff({ reply }: Asked): void {
    const delay = this.drawDelay();
    if (delay !== null) this.#timeline.after(delay, () => reply(null));
  }

  #arrive(computer: SimComputer, asked: Asked): void {
    if (computer.isPaused) {
      computer.whenAwake(() => this.#arrive(computer, asked));
      return;
    }
    const { first, make, reply } = asked;
    // A request that comes before the client's own has another id.
    const requestId = first === null ? asked.requestId : (this.#nextRequest++ as RequestId);
    const refuse = (fault: Fault) =>
      this.#carryBack(computer, { kind: "fault", requestId, fault }, reply);
    const { host } = computer;
    if (host === null) {
      refuse({ code: "not-serving", state: "stopped" });
      return;
    }
    const request = (first ?? make)(requestId, computer.wall, () => host.status());
    if (request.kind === "refused") {
      refuse(request.fault);
      return;
    }
    const waiting = { computer, life: computer.life, asked, request };
    if (request.kind !== "cancel") this.#waiting.set(requestId, waiting);
    if (computer.offer(request)) return;
    this.#waiting.delete(requestId);
    refuse({ code: "overloaded", what: "mailbox", retryAfterMs: 20 });
  }

  #carryBack(computer: SimComputer, answer: ShortAnswer, reply: (reply: NodeReply) => void): void {
    const delay = this.drawDelay();
    const { life, host } = computer;
    const cluster = this.#hasOthers ? (host?.status().founding?.id ?? null) : null;
    if (delay !== null) this.#timeline.after(delay, () => reply({ answer, life, cluster }));
  }

  /** Microseconds for one way; null if the message is lost. */
  drawDelay(): number | null {
    const { delayMinMicros, delayMeanMicros, clientDropPerMille, clientLatePerMille } =
      this.#profile;
    const usual = delayMinMicros + drawExponential(this.#prng, delayMeanMicros);
    if (!this.isRough) return usual;
    if (this.weather !== null) {
      const { dropPerMille, delayTimes } = this.weather.storm;
      if (dropPerMille > 0 && this.#prng.chance(dropPerMille, 1000)) return null;
      if (delayTimes > 1) return usual * delayTimes;
    }
    if (clientDropPerMille > 0 && this.#prng.chance(clientDropPerMille, 1000)) return null;
    if (clientLatePerMille === 0 || !this.#prng.chance(clientLatePerMille, 1000)) return usual;
    return this.#drawLate();
  }
}

/** Nodes write the header of an entry into the bytes of its request, so a copy has its own. */
function copyOf(request: ShortRequest, requestId: RequestId): ShortRequest {
  if (request.kind !== "append") return { ...request, requestId };
  const { draft } = request;
  return { ...request, requestId, draft: { ...draft, bytes: draft.bytes.slice() } };
}
