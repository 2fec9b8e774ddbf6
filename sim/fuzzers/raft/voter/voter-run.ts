// Runs one server that does not lead against its model: a voter, a learner, a copy or one that has
// lost entries. In a cluster, healing hides a needless refusal or a late timer, and a copy without
// a leader is rare. Here each message and each time is exact. A server that wins is deposed at once.

import { type Instant, type Micros, NEVER, type WriteId } from "../../../../src/core/base/ids.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import { NO_MEMBERS } from "../../../../src/core/entries/cluster-members.ts";
import { LOG_START } from "../../../../src/core/entries/entry.ts";
import type { RaftEvent, RaftMessage, RaftRestored } from "../../../../src/core/raft/protocol.ts";
import { Raft } from "../../../../src/core/raft/raft.ts";
import { badMessage, badSnapshot } from "../bad-messages.ts";
import { HostLog } from "../host-log.ts";
import { at, ms, optionsOf, term } from "../samples.ts";
import { END_TIMEOUTS } from "./report-model.ts";
import { drawEntries, drawMembership, IDS, SELF, VoterDraws } from "./voter-draws.ts";
import { VoterModel } from "./voter-model.ts";

const TIMEOUT = ms(150);
const KINDS: readonly RaftMessage["kind"][] = [
  "append-request",
  "append-reply",
  "vote-request",
  "vote-reply",
  "timeout-now",
  "read-request",
  "read-reply",
  "copy-request",
  "copy-reply",
];

export class VoterRun {
  readonly #prng: Prng;
  readonly #raft: Raft;
  readonly #model: VoterModel;
  readonly #draws: VoterDraws;
  /** Each run has its own mix of steps, so that some go for long without a leader or a vote. */
  readonly #moves: (() => void)[];
  #unconfirmed: WriteId[] = [];
  #readId = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    const options = optionsOf(SELF, {
      // Timeouts are drawn from a range of one value.
      electionTimeoutMin: TIMEOUT,
      electionTimeoutMax: (TIMEOUT + 1) as Micros,
      readsWaitingMax: 3,
      isNew: prng.chance(1, 4),
      prng: new Prng(String(prng.uint32())),
      ...(prng.chance(1, 2) && { lostLeaderDivisor: 3 }),
    });
    const log = new HostLog(prng.chance(1, 12) ? NO_MEMBERS : drawMembership(prng));
    const restored = drawRestored(prng, log);
    this.#raft = new Raft(options, restored, 0 as Instant);
    this.#model = new VoterModel(options, restored, log);
    this.#draws = new VoterDraws(prng, this.#model);
    const receive = (kind: RaftMessage["kind"]) => () => this.#receive(this.#draws.message(kind));
    const optional = [
      ...KINDS.map(receive),
      receive("append-request"),
      () => this.#give(this.#draws.snapshot()),
      () => this.#give(this.#draws.report()),
      () => this.#give(this.#drawHostEvent()),
      () => this.#read(),
      () => this.#trim(),
      () => this.#strike(),
    ];
    const always = [
      () => this.#pass(),
      () => this.#persist(),
      () => this.#persist(),
      () => this.#answer(),
      () => this.#answer(),
    ];
    this.#moves = [...always, ...optional.filter(() => prng.chance(1, 2))];
  }

  step(): void {
    this.#prng.pick(this.#moves)();
    if (this.#raft.role !== "leader") return;
    const empty = {
      prevIndex: at(0),
      prevTerm: term(0),
      commitIndex: at(0),
      round: 1,
      entries: [],
    };
    const message = { kind: "append-request", term: term(this.#raft.term + 1), ...empty } as const;
    this.#give({ kind: "received", from: this.#prng.pick(IDS.slice(1)), message });
  }

  #receive(message: RaftMessage): void {
    this.#give({ kind: "received", from: this.#draws.sender(), message });
  }

  /** Sends the kind of message that the server waits for. */
  #answer(): void {
    const { role, following, isCopy, floor } = this.#model.state;
    const followed = this.#prng.pick(["append-request", "read-reply"] as const);
    const leaderless =
      isCopy && (floor === null || this.#prng.chance(1, 3)) ? "copy-reply" : "vote-request";
    const kind = following.leader === null ? leaderless : followed;
    this.#receive(this.#draws.message(role === "follower" ? kind : "vote-reply"));
  }

  /** Time passes until the deadline, or to a moment at which a rule begins or ends. */
  #pass(): void {
    const { state } = this.#model;
    const { deadline } = this.#raft;
    const span = this.#prng.pick([1, ms(50), TIMEOUT - 1, TIMEOUT, END_TIMEOUTS * (TIMEOUT + 1)]);
    const isToDeadline = deadline !== NEVER && this.#prng.chance(1, 2);
    state.now = isToDeadline ? Math.max(state.now, deadline) : state.now + span;
    if (isToDeadline || this.#prng.chance(1, 2)) this.#give({ kind: "deadline" });
  }

  #persist(): void {
    const writeId = this.#unconfirmed.at(this.#prng.pick([0, -1, -1]));
    if (writeId === undefined) return;
    const kind = this.#prng.chance(1, 6) ? "hard-state-persisted" : "persisted";
    if (kind === "persisted") this.#unconfirmed = this.#unconfirmed.filter((id) => id > writeId);
    this.#give({ kind, writeId });
  }

  #read(): void {
    const deadline = (this.#model.state.now + ms(this.#prng.pick([50, 400, 2000]))) as Instant;
    this.#give({
      kind: "read-requested",
      readId: ++this.#readId,
      ...(this.#prng.chance(7, 8) && { deadline }),
    });
  }

  #trim(): void {
    const { log, commitIndex, durableIndex } = this.#model.state;
    const index = Math.min(commitIndex, durableIndex) - this.#prng.below(2);
    if (index >= log.start.index) this.#give({ kind: "trimmed", base: log.pointAt(index) });
  }

  #drawHostEvent(): RaftEvent {
    const prng = this.#prng;
    const [isBad, peer] = [prng.chance(1, 3), this.#draws.sender()];
    return prng.pick<RaftEvent>([
      { kind: "disk-hung", isHung: isBad },
      { kind: "disk-full", isFull: isBad },
      { kind: "corrupt-entries", hasSome: isBad },
      { kind: "records-withheld", isWithheld: !isBad },
      { kind: "readers", hasSome: isBad },
      { kind: "readers", hasSome: !isBad },
      { kind: "peer-unreachable", peer },
      // These are for a leader, but can come after it has stepped down.
      prng.pick<RaftEvent>([
        { kind: "beat" },
        { kind: "snapshot-advanced", peer },
        { kind: "snapshot-ended", peer, ok: isBad },
      ]),
    ]);
  }

  #strike(): void {
    const prng = this.#prng;
    const [from, pick] = [this.#draws.sender(), prng.uint32()];
    const kind = prng.chance(1, 2) ? "append-request" : prng.pick(KINDS);
    const bad = badMessage(this.#draws.message(kind), from, SELF, pick);
    if (prng.chance(1, 5)) this.#give(badSnapshot(this.#draws.snapshot(), pick), true);
    else if (bad.isCounted)
      this.#give({ kind: "received", from: bad.from, message: bad.message }, true);
  }

  #give(event: RaftEvent, isMalformed = false): void {
    const [raft, model] = [this.#raft, this.#model];
    raft.step(model.state.now as Instant, event);
    model.state.host.isStuck = raft.isDiskStuck;
    if (isMalformed) model.drop();
    else model.step(event);
    const output = raft.takeOutput();
    if (output?.write) this.#unconfirmed.push(output.write.writeId);
    model.check(raft, output);
    raft.check();
  }
}

/** Fills `log`, too. */
function drawRestored(prng: Prng, log: HostLog): RaftRestored {
  const own = prng.pick([0, 1, 3, 3]);
  if (own > 0) log.entries = drawEntries(prng, LOG_START, own);
  const base = prng.between(0, log.lastIndex);
  if (prng.chance(1, 3)) log.trim(prng.between(0, base));
  const known = log.pointAt(prng.between(base, log.lastIndex));
  const votedFor = own > 0 && prng.chance(1, 3) ? prng.pick(IDS) : null;
  return {
    ...log.restored(base),
    hardState: { term: term(own), votedFor, ...(prng.chance(1, 6) && { loss: 2 }) },
    isCopy: prng.chance(1, 3),
    committed: prng.pick([undefined, known, { index: known.index, term: term(known.term + 1) }]),
  };
}
