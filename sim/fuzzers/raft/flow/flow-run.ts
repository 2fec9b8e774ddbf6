// Runs a leader against a model of what it sends. Its peers give any well-formed replies: late,
// repeated, or with full disks and losses. A cluster still converges if a leader sends too much or
// retries too late, so only exact checks see that. A leader that steps down is elected again.

import { EMPTY_BYTES } from "../../../../src/core/base/encoding/bytes.ts";
import type { Instant, Micros, WriteId } from "../../../../src/core/base/ids.ts";
import type { Prng } from "../../../../src/core/base/prng.ts";
import { membershipOf } from "../../../../src/core/entries/cluster-members.ts";
import type { AppendReply } from "../../../../src/core/raft/leader/leader.ts";
import type {
  RaftEvent,
  RaftMessage,
  RaftOptions,
  RaftOutput,
} from "../../../../src/core/raft/protocol.ts";
import { Raft } from "../../../../src/core/raft/raft.ts";
import { demand, demandSame } from "../../expectations.ts";
import { HostLog } from "../host-log.ts";
import { at, draftOf, id, logOf, memberOf, optionsOf, term } from "../samples.ts";
import { KnownLog } from "./known-log.ts";
import type { PeerModel } from "./peer-model.ts";
import { StallModel } from "./stall-model.ts";
import { TermModel, type TermSetting } from "./term-model.ts";

/** After a stall, a server lets so many timeouts pass before it stands. */
const DEFERRED_TIMEOUTS = 2;

export class FlowRun {
  readonly #prng: Prng;
  /** All times are multiples of it, so that events often fall on the limit of a rule. */
  readonly #tick: number;
  readonly #setting: TermSetting;
  readonly #raft: Raft;
  readonly #log = new HostLog(membershipOf(["a", "b", "c"].map(memberOf), [memberOf("d")]));
  #model: TermModel;
  #now = 0;
  #writeId = 0 as WriteId;
  #requestId = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
    // With short ticks the sizes of entries matter to a stall, and with long ones the quiet time.
    this.#tick = prng.pick([64, 10_000_000]);
    const options = drawOptions(prng, this.#tick);
    const log = new KnownLog(options.recentEntriesMax ?? Infinity);
    this.#log.entries = logOf(
      Array.from({ length: prng.below(9) }, () => prng.between(1, 4)).sort(),
    );
    log.append(this.#log.entries);
    const own = { durableIndex: at(log.lastIndex), isFull: false };
    this.#setting = { options, log, own, stalls: new StallModel(options, log) };
    const restored = { hardState: { term: term(4), votedFor: null }, ...this.#log.restored(0) };
    this.#raft = new Raft(options, restored, 0 as Instant);
    this.#model = this.#elect(0);
  }

  step(): void {
    const prng = this.#prng;
    const peer = prng.pick(this.#model.peers);
    const what = prng.below(40);
    if (what < 16) this.#receive(peer, this.#drawReply(peer));
    else if (what < 23) this.#propose();
    else if (what < 27) this.#pass(prng.pick([1, 1, 2, 3]));
    else if (what < 30) this.#persist();
    else if (what < 32) this.#read(peer);
    else if (what < 34) this.#transfer(peer);
    else if (what < 35) this.#trim();
    else if (what < 39) this.#give(this.#drawHostEvent(peer));
    else this.#linger(prng.pick([2, 2, 4, 4, 16, 32]));
  }

  /** Its deadlines pass until it asks, and one peer grants both votes. */
  #elect(deferred: number): TermModel {
    const raft = this.#raft;
    const step = (event: RaftEvent): RaftOutput | null => {
      raft.step(this.#now as Instant, event);
      return this.#take();
    };
    const grant = (asked: number, preVote: boolean): RaftEvent => {
      const message = { kind: "vote-reply", term: term(asked), granted: true, preVote } as const;
      return { kind: "received", from: id("b"), message };
    };
    for (let left = deferred; left >= 0; left--) {
      this.#now =
        Math.ceil(raft.electionDeadline / this.#tick) * this.#tick +
        this.#setting.options.electionTimeoutMax * 4;
      step({ kind: "deadline" });
      demandSame("the role after a timeout", raft.role, left > 0 ? "follower" : "pre-candidate");
    }
    step(grant(raft.term + 1, true));
    step({ kind: "persisted", writeId: this.#writeId });
    this.#setting.own.durableIndex = at(this.#setting.log.lastIndex);
    const model = new TermModel(this.#setting, raft.status(), this.#now);
    const output = step(grant(raft.term, false));
    model.check(raft.status(), output, raft.deadline);
    return model;
  }

  #take(): RaftOutput | null {
    const output = this.#raft.takeOutput();
    if (output?.write) {
      this.#writeId = output.write.writeId;
      this.#log.perform(output.write);
      this.#setting.log.append(output.write.entries);
    }
    return output;
  }

  #give(event: RaftEvent): void {
    const [raft, model, now] = [this.#raft, this.#model, this.#now as Instant];
    const { deadline, lastIndex } = raft;
    const wasTransferring = model.transfer !== null;
    raft.step(now, event);
    const reason = model.step(now, event, now >= deadline);
    demand(
      (raft.role === "leader") === (reason === null),
      "a leader steps down exactly after silence or a stall",
      { reason },
    );
    const output = this.#take();
    if (reason !== null) {
      if (reason === "stall") this.#setting.stalls.resigned();
      this.#model = this.#elect(reason === "stall" ? DEFERRED_TIMEOUTS : 0);
      return;
    }
    if (event.kind !== "proposed")
      demandSame("the new no-ops", raft.lastIndex - lastIndex, model.noops);
    model.noops = 0;
    const { transferTo } = raft.status();
    if (event.kind === "transfer-requested" && !wasTransferring && transferTo !== null)
      model.transferBegan(transferTo);
    model.check(raft.status(), output, raft.deadline);
    if (event.kind === "deadline" && !wasTransferring)
      demand(raft.deadline > now, "a deadline event moves the deadline");
    for (const peer of model.peers)
      demand(
        raft.isSilent(now, peer.id) !== model.answers(peer),
        "a leader knows which peers are silent",
      );
    demand(!raft.isSilent(now, id("a")), "only a peer can be silent");
    raft.check();
  }

  #receive({ id: from }: PeerModel, message: RaftMessage): void {
    this.#give({ kind: "received", from, message });
  }

  /** Usually it answers the last append, as a follower could. */
  #drawReply(peer: PeerModel): AppendReply {
    const prng = this.#prng;
    const { lastIndex, startIndex } = this.#setting.log;
    const { matchIndex: match, nextIndex: next } = peer;
    const round = Math.max(
      this.#model.round - prng.pick([0, 0, 0, 0, 1, 2, 9]) + Number(prng.chance(1, 50)),
      0,
    );
    const loss = prng.chance(1, peer.loss > 0 ? 4 : 30) ? prng.pick([0, 0, 1, 2]) : peer.loss;
    const reply = {
      kind: "append-reply",
      term: this.#raft.term,
      round,
      ...(loss > 0 && { loss }),
    } as const;
    const drawIndex = (): number =>
      prng.pick([next - 1, next - 1, match, match + 1, startIndex, prng.between(0, lastIndex + 1)]);
    if (prng.chance(1, 5)) {
      const prevIndex = drawIndex();
      const hint = {
        hintIndex: at(prng.between(0, prevIndex)),
        hintTerm: term(prng.between(0, this.#raft.term)),
      };
      return { ...reply, matchIndex: at(0), conflict: { prevIndex: at(prevIndex), ...hint } };
    }
    const arrived = at(peer.mode === "probe" && prng.chance(1, 2) ? lastIndex : drawIndex());
    const isFull = prng.chance(peer.isFull ? 9 : 1, 10);
    const numbers = isFull
      ? { matchIndex: at(Math.min(match, arrived)), waitingIndex: arrived }
      : { matchIndex: arrived };
    return { ...reply, ...numbers, conflict: null, isUnread: prng.chance(1, 3) };
  }

  #propose(): void {
    const proposalId = ++this.#requestId;
    this.#give({
      kind: "proposed",
      proposalId,
      draft: draftOf(proposalId, this.#prng.pick([0, 0, 64, 128, 320])),
    });
  }

  #pass(ticks: number): void {
    this.#now += ticks * this.#tick;
    // When a transfer ends, the deadline does not show whether the leader's own duties are due, too.
    const isOver =
      this.#now >=
      (this.#model.transfer?.since ?? Infinity) + this.#setting.options.electionTimeoutMax;
    this.#give({ kind: this.#prng.chance(1, 3) || isOver ? "beat" : "deadline" });
    if (this.#raft.deadline <= this.#now && this.#prng.chance(3, 4))
      this.#give({ kind: "deadline" });
  }

  #persist(): void {
    this.#setting.own.durableIndex = at(this.#setting.log.lastIndex);
    this.#give({ kind: "persisted", writeId: this.#writeId });
  }

  #read(peer: PeerModel): void {
    const prng = this.#prng;
    const readId = ++this.#requestId;
    const deadline = (this.#now + this.#tick * prng.pick([1, 3, 9])) as Instant;
    const asked = term(this.#raft.term - Number(prng.chance(1, 8)));
    if (prng.chance(1, 2))
      this.#receive(peer, { kind: "read-request", term: asked, sequence: readId });
    else this.#give({ kind: "read-requested", readId, ...(prng.chance(3, 4) && { deadline }) });
  }

  /** A transfer begins, or a reply comes that may decline it. */
  #transfer(peer: PeerModel): void {
    const prng = this.#prng;
    const successor = this.#model.peers.find((each) => each.id === this.#model.transfer?.to);
    if (successor === undefined)
      this.#give({ kind: "transfer-requested", transferId: ++this.#requestId, to: peer.id });
    if (successor === undefined && prng.chance(1, 2)) return;
    const fields = {
      term: term(this.#raft.term - Number(prng.chance(1, 4))),
      granted: prng.chance(1, 4),
      preVote: prng.chance(3, 4),
    };
    this.#receive(successor ?? peer, { kind: "vote-reply", ...fields });
  }

  #trim(): void {
    const { log, own } = this.#setting;
    const index = Math.min(log.commitIndex, own.durableIndex) - this.#prng.below(3);
    if (index <= log.startIndex) return;
    log.startIndex = index;
    this.#give({ kind: "trimmed", base: this.#log.trim(index) });
  }

  #drawHostEvent({ id: peer }: PeerModel): RaftEvent {
    const prng = this.#prng;
    const { term: own } = this.#raft;
    const what = prng.below(12);
    if (what < 5) return { kind: "snapshot-ended", peer, ok: prng.chance(1, 2) };
    if (what < 7) return { kind: "peer-unreachable", peer };
    if (what === 7) return { kind: "corrupt-entries", hasSome: false };
    if (what === 8) {
      const at = { ...this.#log.pointAt(this.#log.lastIndex) };
      const snapshot = { at, membership: this.#log.membership, state: EMPTY_BYTES };
      return { kind: "snapshot-received", from: peer, term: own, round: 1, snapshot };
    }
    this.#setting.own.isFull = prng.chance(1, 3);
    return { kind: "disk-full", isFull: this.#setting.own.isFull };
  }

  /** For so many rounds the peers answer heartbeats, and hardly an entry arrives. */
  #linger(rounds: number): void {
    const prng = this.#prng;
    for (let left = rounds; left > 0; left--) {
      this.#pass(2);
      for (const peer of this.#model.peers) {
        const { matchIndex, nextIndex, isFull, loss } = peer;
        const arrived = Math.min(
          matchIndex + Number(prng.chance(1, 60)),
          this.#setting.log.lastIndex,
        );
        const reply = {
          kind: "append-reply",
          term: this.#raft.term,
          round: this.#model.round,
          conflict: null,
        } as const;
        const extras = {
          loss,
          ...(isFull && { waitingIndex: at(peer.mode === "probe" ? matchIndex : nextIndex - 1) }),
        };
        if (peer.id !== "d" || prng.chance(1, 8))
          this.#receive(peer, { ...reply, matchIndex: at(arrived), ...extras });
        if (prng.chance(1, peer.id === "d" ? 10 : 60))
          this.#give({ kind: "snapshot-advanced", peer: peer.id });
      }
    }
  }
}

function drawOptions(prng: Prng, tick: number): RaftOptions {
  const ticks = (count: number): Micros => (count * tick) as Micros;
  return optionsOf("a", {
    heartbeatInterval: ticks(2),
    electionTimeoutMin: ticks(3),
    electionTimeoutMax: ticks(6),
    diskPatience: ticks(1e6),
    commitNoticeDelay: ticks(prng.pick([0, 1, 1])),
    appendBytesMax: prng.pick([128, 384]),
    appendsInFlightMax: prng.pick([2, 4]),
    uncommittedBytesMax: prng.pick([256, 2048]),
    readsWaitingMax: 3,
    recentEntriesMax: prng.pick([2, 1000]),
    ...(prng.chance(1, 2) && { bytesInFlightMax: 256 }),
    prng: prng.fork(`raft ${prng.uint32()}`),
  });
}
