// Repeats the run of a fuzzer that has failed, and records its calls of the parts under test. For that
// time it wraps their methods, so fuzzers need no code for this, and passing runs pay nothing.

import type { DiskOperation } from "../../src/core/base/disk.ts";
import { Gossip } from "../../src/core/gossip/gossip.ts";
import { Groups } from "../../src/core/groups/groups.ts";
import { Log } from "../../src/core/log/log.ts";
import type { LogEvent, LogOutput } from "../../src/core/log/protocol.ts";
import { Clocks } from "../../src/core/node/clocks.ts";
import { Compacting } from "../../src/core/node/compaction/compaction.ts";
import { Links } from "../../src/core/node/links/links.ts";
import { Applier } from "../../src/core/node/machine/applier.ts";
import { Changes } from "../../src/core/node/membership/changes.ts";
import { OutputDraft } from "../../src/core/node/output.ts";
import { Digests } from "../../src/core/node/repair/digests.ts";
import { Disputes } from "../../src/core/node/repair/disputes.ts";
import { EntryRepair } from "../../src/core/node/repair/entry-repair.ts";
import { StartRepair } from "../../src/core/node/repair/start-repair.ts";
import { PartitionScan } from "../../src/core/node/replica/partition-scan.ts";
import { Backups } from "../../src/core/node/requests/backups.ts";
import { Fetches } from "../../src/core/node/requests/fetches.ts";
import { LogClock } from "../../src/core/node/retention/log-clock.ts";
import { Retention } from "../../src/core/node/retention/retention.ts";
import { TopicRetention } from "../../src/core/node/retention/topic-retention.ts";
import { Snapshots } from "../../src/core/node/transfer/snapshots.ts";
import { ObjectReader } from "../../src/core/offload/object-reader.ts";
import type { RaftEvent, RaftOutput, RaftStatus } from "../../src/core/raft/protocol.ts";
import { Raft } from "../../src/core/raft/raft.ts";
import { State } from "../../src/core/state/state.ts";
import { PART_ROLES, STORY } from "../fuzzers/expectations.ts";
import { LogDamage } from "../fuzzers/log/log-damage.ts";
import { SlowStore } from "../fuzzers/offload/slow-store.ts";
import {
  describeEvent,
  describeOutput,
  describeStatus,
  describeWrite,
} from "../fuzzers/raft/describe.ts";
import { FUZZERS, replaySolo } from "../fuzzers/solo-runs.ts";
import { replaceGlobal } from "../observe/determinism-guard.ts";
import { describeChanges, describeOperation } from "../observe/event-formatter.ts";
import { describeFields, describeInstant, describeValue } from "../observe/format.ts";
import type { FuzzerName } from "../plan/plan.ts";
import { SimDisk } from "../world/sim-disk.ts";
import { type PastEvent, PastEvents } from "./chosen-events.ts";

type Class = { readonly name: string; readonly prototype: object };
type Method = (this: object, ...args: unknown[]) => unknown;
/** Is called in place of a method. `proceed` calls the method. */
type Around<Part> = (part: Part, args: unknown[], proceed: () => unknown) => unknown;

/** The parts whose calls are shown as they are, with the methods that only look left out. */
const PARTS: readonly Class[] = [
  ...[Applier, Backups, Changes, Clocks, Compacting, Digests, Disputes, EntryRepair, Fetches],
  ...[Gossip, Groups, Links, LogClock, PartitionScan, Retention, Snapshots, StartRepair, State],
  ...[ObjectReader, TopicRetention],
];
const ONLY_LOOKS =
  /^(constructor|check|status|describe|producer|own|time|offset|belongs|routeTo|roundTrip|(is|knows|gives|needs|must|encode|possible|committed)[A-Z].*|.*(Of|At|In))$/;

export interface FuzzerCalls {
  readonly calls: readonly PastEvent[];
  /** What objects stand for, by their names in the calls, such as "Links4". */
  readonly roles: ReadonlyMap<string, string>;
}

/** The calls of the failing run, up to its failure. */
export function callsOfFuzzer(seed: string, steps: number, name: FuzzerName): FuzzerCalls {
  // The salvage is tested with whole nodes, whose inner calls would hide their answers.
  const recorder = new CallRecorder(name === "salvage" ? [] : PARTS);
  try {
    replaySolo(seed, steps, FUZZERS[name], (step) => recorder.begin(step));
  } finally {
    recorder.end();
  }
  return { calls: recorder.events.all, roles: recorder.roles };
}

class CallRecorder {
  readonly events = new PastEvents();
  readonly roles = new Map<string, string>();
  readonly #restores: (() => void)[] = [];
  readonly #names = new Map<object, string>();
  readonly #statuses = new WeakMap<Raft, RaftStatus>();
  readonly #operations = new WeakMap<Log, Map<number, DiskOperation>>();
  readonly #parts: readonly Class[];
  #step = 0;
  #isInPart = false;

  constructor(parts: readonly Class[]) {
    this.#parts = parts;
  }

  begin(step: number): void {
    this.#step = step;
    if (this.#restores.length > 0) return;
    this.#restores.push(
      replaceGlobal(STORY, "tell", (what: string, kind = "fault") => this.#say(null, kind, what)),
    );
    this.#watchRaft();
    this.#watchLog();
    for (const part of this.#parts) this.#watchCalls(part);
    this.#note(OutputDraft, ["answer", "notice"], "output");
    this.#note(SlowStore, ["submit"], "output");
    this.#note(SimDisk, ["crash", "fill"], "fault");
    this.#note(LogDamage, ["rot", "loseFile", "loseEnd", "restore"], "fault", false);
  }

  end(): void {
    for (const restore of this.#restores) restore();
  }

  #watchRaft(): void {
    this.#wrap<Raft>(Raft, "step", (raft, [at, given], proceed) => {
      const before = this.#statuses.get(raft) ?? raft.status();
      const say = (kind: string, what: string) => this.#say(before.self, kind, what);
      if (!this.#statuses.has(raft)) say("start", describeStatus(before));
      const event = given as RaftEvent;
      if (event.kind === "deadline") say("timer", `deadline at ${describeInstant(at as number)}`);
      else say("take", describeEvent(event).replace(/^received /, ""));
      proceed();
      const now = raft.status();
      this.#statuses.set(raft, now);
      const changes = describeChanges(before, now);
      if (changes.length > 0) say("turn", changes.join(", "));
    });
    this.#wrap<Raft>(Raft, "takeOutput", (raft, _, proceed) => {
      const output = proceed() as RaftOutput | null;
      // The last line is the commit index, which a turn has shown.
      for (const line of output === null ? [] : describeOutput(output).slice(0, -1)) {
        const [kind = "", ...words] = line.split(" ");
        this.#say(raft.status().self, kind, words.join(" "));
      }
      return output;
    });
  }

  #watchLog(): void {
    this.#wrap<Log>(Log, "step", (log, args, proceed) => {
      const event = args[1] as LogEvent;
      const say = (kind: string, what: string) => this.#say(this.#nameOf(log, Log), kind, what);
      if (event.kind === "open") say("start", "opens its directory");
      else if (event.kind === "write") say("take", describeWrite(event.write));
      else if (event.kind !== "disk-done") say("take", describeFields(event));
      else {
        const operation = this.#operations.get(log)?.get(event.opId);
        const how = event.result.kind === "failed" ? `failed, ${event.result.code}` : "done";
        if (operation !== undefined) say("disk-done", `${describeOperation(operation)}: ${how}`);
      }
      return proceed();
    });
    this.#wrap<Log>(Log, "takeOutput", (log, _, proceed) => {
      const output = proceed() as LogOutput | null;
      if (output === null) return null;
      const { operations, isRoutine: __, ...rest } = output;
      const [name, known] = [this.#nameOf(log, Log), this.#operations.get(log) ?? new Map()];
      this.#operations.set(log, known);
      const results = describeFields(
        Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== false)),
      );
      if (results !== "") this.#say(name, "output", results, rest);
      for (const operation of operations) {
        known.set(operation.opId, operation);
        this.#say(name, "disk-submit", describeOperation(operation));
      }
      return output;
    });
  }

  #watchCalls(owner: Class): void {
    const members = Object.entries(Object.getOwnPropertyDescriptors(owner.prototype));
    for (const [method, { value }] of members) {
      if (typeof value !== "function" || ONLY_LOOKS.test(method)) continue;
      const parameters = parseParameters(value);
      this.#wrap<object>(owner, method, (part, args, proceed) => {
        const name = this.#nameOf(part, owner);
        const kind = /^(advance|alarm)$/.test(method) ? "timer" : "call";
        if (!method.startsWith("take"))
          this.#say(name, kind, describeCall(method, parameters, args));
        const result = proceed();
        const what = typeof result === "object" ? describeFields(result ?? {}) : `${result ?? ""}`;
        if (what !== "")
          this.#say(
            name,
            "result",
            `${method}: ${what}`,
            typeof result === "object" ? result : undefined,
          );
        return result;
      });
    }
  }

  /** Records calls by the fuzzer, but not those that one part makes of another. */
  #wrap<Part>(owner: Class, method: string, around: Around<Part>): void {
    this.#replace(owner, method, (part, args, proceed) => {
      if (this.#isInPart) return proceed();
      this.#isInPart = true;
      try {
        return around(part as Part, args, proceed);
      } finally {
        this.#isInPart = false;
      }
    });
  }

  /** Records every call of these methods. */
  #note(owner: Class, methods: readonly string[], kind: string, hasArguments = true): void {
    for (const method of methods) {
      const parameters = parseParameters(Reflect.get(owner.prototype, method));
      this.#replace(owner, method, (_, args, proceed) => {
        const call = describeCall(method, parameters, hasArguments ? args : []);
        this.#say(
          null,
          kind,
          `${owner.name}.${call}`,
          args.findLast((arg) => arg instanceof Object),
        );
        return proceed();
      });
    }
  }

  #replace({ prototype }: Class, method: string, around: Around<object>): void {
    const original = Reflect.get(prototype, method) as Method;
    const wrapped: Method = function (...args) {
      return around(this, args, () => original.apply(this, args));
    };
    this.#restores.push(replaceGlobal(prototype, method, wrapped));
  }

  /** "Log" for the first object of its class, then "Log2". */
  #nameOf(part: object, { name }: Class): string {
    const known = this.#names.get(part);
    if (known !== undefined) return known;
    const nth = [...this.#names.keys()].filter((each) => each.constructor === part.constructor);
    const numbered = nth.length === 0 ? name : `${name}${nth.length + 1}`;
    const role = PART_ROLES.get(part);
    this.#names.set(part, numbered);
    if (role !== undefined) this.roles.set(numbered, role);
    return numbered;
  }

  #say(node: string | null, kind: string, what: string, value?: unknown): void {
    this.events.add({ at: this.#step, node, kind, what, value });
  }
}

/** The names of a method's parameters, from its source. A destructured one has the empty name. */
export function parseParameters(method: Method): string[] {
  let list = /\((.*?)\)\s*\{/s.exec(`${method}`)?.[1] ?? "";
  const nested = /\{[^{}]*\}|\[[^[\]]*\]|\([^()]*\)/g;
  while (list.search(nested) >= 0) list = list.replace(nested, "");
  return list.split(",").map((parameter) => /^\s*_?(\w*)/.exec(parameter)?.[1] ?? "");
}

/** For example `closed(now 1.500000 s, link 7, why reset)`. */
function describeCall(method: string, names: readonly string[], args: readonly unknown[]): string {
  const values = args.flatMap((value, nth) => {
    if (value === undefined || typeof value === "function") return [];
    const name = names[nth] ?? "";
    const isInstant = name === "now" && typeof value === "number";
    return `${name} ${isInstant ? describeInstant(value) : describeValue(value)}`.trimStart();
  });
  return `${method}(${values.join(", ")})`;
}
