// One instance of the mirror: the production code in a simulated process, which a supervisor starts
// again whenever it ends, and the faults that strike it.

import type { MirrorClock } from "../../src/mirror/clock.ts";
import { Mirror } from "../../src/mirror/mirror.ts";
import type { MirrorNotice, MirrorOptions } from "../../src/mirror/session.ts";
import { MirrorError, type MirrorRefusal, type SideName } from "../../src/mirror/side.ts";
import type { ProgramEnvironment } from "../programs/program-host.ts";
import type { ProcessLine } from "../programs/sim-channel.ts";
import { AppProcess, CURRENT } from "../tools/app/process.ts";
import { pointBefore } from "../tools/app/requests.ts";
import { type InstanceFault, POLL_MS } from "./mirror-plan.ts";
import type { Witness } from "./situations.ts";

export interface InstancePorts extends Witness {
  readonly environment: ProgramEnvironment;
  readonly addresses: Readonly<Record<SideName, readonly string[]>>;
  readonly options: Pick<MirrorOptions, "topics" | "name" | "skipGaps">;
  noticed(notice: MirrorNotice, isStop: boolean): void;
  /** The instance cannot copy for this long. */
  hindered(ms: number, isLate: boolean): void;
}

/** The context in which a late request reaches its server. */
export class LateRequest extends AppProcess {}

const TIMEOUTS = { attemptTimeoutMs: 700, timeoutMs: 4000 };
const SILENCE_MS = 3000;
const RESTART_MS = 500;
/** The codes with which the mirror stops a topic until an operator acts. */
const STOPS: Readonly<Record<MirrorRefusal, true>> = {
  cycle: true,
  gap: true,
  "missed-deletions": true,
  "source-restored": true,
  "position-lost": true,
  "shared-history": true,
  begin: true,
  "no-match": true,
};

export class MirrorInstance {
  /** The topics that its present or last life has stopped. */
  readonly stopped: Set<string> = new Set();
  readonly #name: string;
  readonly #follow: boolean;
  readonly #ports: InstancePorts;
  #process: AppProcess | null = null;
  #waiting: { readonly fault: InstanceFault; left: number }[] = [];
  #isOver = false;
  /** When the last fault that has struck is over. */
  calmAtMs = 0;

  constructor(name: string, follow: boolean, ports: InstancePorts) {
    this.#name = name;
    this.#follow = follow;
    this.#ports = ports;
  }

  /** Runs the mirror until `end` is called. */
  start(): void {
    if (this.#isOver) return;
    void this.runOnce().then(() => {
      this.#ports.hindered(RESTART_MS, false);
      this.#crash(RESTART_MS);
    });
  }

  /** Resolves with the mirror's errors by topic, or with the one that ended it. Never if it crashes. */
  runOnce(): Promise<ReadonlyMap<string, MirrorError> | MirrorError> {
    const { environment, addresses, options } = this.#ports;
    const process = this.#makeProcess(AppProcess);
    const line = this.#makeLine(process);
    const connect = (side: SideName) =>
      environment.connect({ ...TIMEOUTS, addresses: addresses[side] }, line);
    this.#process = process;
    this.stopped.clear();
    this.#tell("starts");
    return new Promise((resolve) => {
      const ended = (result: ReadonlyMap<string, MirrorError> | MirrorError) => {
        this.#tell(`exits with ${result instanceof Map && result.size === 0 ? 0 : 1}`);
        resolve(result);
      };
      process.run(() => {
        new Mirror(
          { connect, clock: this.#makeClock(process) },
          {
            ...options,
            follow: this.#follow,
            begin: null,
            pollMs: POLL_MS,
            silenceMs: SILENCE_MS,
            signal: new AbortController().signal,
            advanced: ({ topic, partition, from, end, records }) => {
              if (records === 0 || process.isDead) return;
              this.#tell(`copies ${records} of ${topic}/${partition}, ${from} to ${end - 1}`);
              const fault = this.#takeDue("before-batch");
              if (fault !== undefined) this.#begin(fault);
            },
            notice: (notice) => this.#noticed(notice),
          },
        )
          .run()
          .then(ended, (error) =>
            error instanceof MirrorError ? ended(error) : environment.loop.fail(error),
          );
      });
    });
  }

  strike(fault: InstanceFault): void {
    if (fault.at === "now") this.#begin(fault);
    else this.#waiting.push({ fault, left: fault.nth });
  }

  /** Drops the faults that still wait for their point. */
  heal(): void {
    this.#waiting = [];
  }

  end(): void {
    this.#isOver = true;
    this.#crash(0);
  }

  #noticed(notice: MirrorNotice): void {
    const { topic, code, message } = notice;
    this.#tell(`says of ${topic ?? "all topics"}: ${message}`);
    const isStop = code in STOPS;
    if (topic !== null && isStop) this.stopped.add(topic);
    if (topic !== null && code === "recovered") this.stopped.delete(topic);
    this.#ports.noticed(notice, isStop);
  }

  #makeProcess(Kind: typeof AppProcess): AppProcess {
    const { loop } = this.#ports.environment;
    return new Kind(this.#name, {
      loop,
      nowMs: () => performance.now(),
      clock: null,
      isCutFrom: () => false,
      reached: () => undefined,
      threw: (_, error) => loop.fail(error),
    });
  }

  /** Its alarms ring only while the process runs. */
  #makeClock(process: AppProcess): MirrorClock {
    const { loop, stage } = this.#ports.environment;
    return {
      now: () => stage.now / 1000,
      wallNow: () => loop.wallMs,
      alarm(ms, act) {
        let pending: (() => void) | null = act;
        loop.after(Math.ceil(Math.max(1, ms) * 1000), () => process.run(() => pending?.()));
        return () => {
          pending = null;
        };
      },
    };
  }

  /** The process's way to the clusters, on which faults wait for their requests. */
  #makeLine(process: AppProcess): ProcessLine {
    /** The calls whose request is late. Their cancellation is lost. */
    const late = new WeakSet<object>();
    const send: ProcessLine["send"] = (request, transmit, call) => {
      if (late.has(call) || process.isDead) return;
      const fault = this.#takeDue(pointBefore(request));
      if (fault === undefined) return process.run(transmit);
      if (fault.kind.startsWith("late")) {
        late.add(call);
        const context = this.#makeProcess(LateRequest);
        this.#ports.environment.loop.after(fault.forMs * 1000, () => context.run(transmit));
        this.#begin(fault);
      } else if (fault.at.startsWith("after")) {
        process.run(transmit);
        this.#begin(fault);
      } else {
        this.#begin(fault);
        process.run(transmit);
      }
    };
    return {
      cutUntil: 0,
      get brokenUntil() {
        return process.brokenUntil;
      },
      receive: (task) => process.receive(task),
      send,
    };
  }

  /** `point` begins with "before", and also stands for the one after. */
  #takeDue(point: string | null): InstanceFault | undefined {
    const reached = this.#waiting.filter(
      ({ fault }) => fault.at.replace("after", "before") === point,
    );
    for (const each of reached) each.left--;
    const due = reached.find(({ left }) => left <= 0);
    this.#waiting = this.#waiting.filter((each) => each !== due);
    return due?.fault;
  }

  #begin({ kind, at, forMs }: InstanceFault): void {
    const [process, ports] = [this.#process, this.#ports];
    if (process === null) return;
    const { loop, stage } = ports.environment;
    this.#tell(`is struck ${at}: ${kind} for ${forMs} ms`);
    this.calmAtMs = Math.max(this.calmAtMs, performance.now() + forMs);
    ports.hindered(forMs, kind !== "crash");
    if (kind === "freeze") {
      ports.reach("an instance is frozen");
      loop.after(forMs * 1000, process.freeze());
    } else if (kind === "disconnect") {
      ports.reach("an instance loses its connections");
      process.brokenUntil = stage.now + forMs * 1000;
    } else if (kind !== "late") {
      ports.reach("an instance crashes");
      // After "late-crash", the request arrives when the next life is at work.
      this.#crash(kind === "crash" ? forMs : ports.environment.prng.below(forMs));
    }
  }

  #crash(downMs: number): void {
    if (this.#process === null) return;
    void this.#process.kill();
    this.#process = null;
    const { loop } = this.#ports.environment;
    CURRENT.run(undefined, () => loop.after(downMs * 1000, () => this.start()));
  }

  #tell(what: string): void {
    this.#ports.tell(`${this.#name} ${what}`);
  }
}
