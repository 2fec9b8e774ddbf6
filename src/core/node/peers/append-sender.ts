// Appends on their way to peers. Raft says which entries a peer is to get; what is in memory leaves
// at once, and the rest is read from the log first. An outdated message is dropped, as a network
// might do.

import type { Instant, LogIndex, WallMs } from "../../base/ids.ts";
import type { Entry } from "../../entries/entry.ts";
import type { LogRead } from "../../log/protocol.ts";
import type { RaftMessage, Send } from "../../raft/protocol.ts";
import type { Links } from "../links/links.ts";
import type { OutputDraft } from "../output.ts";
import type { Replica } from "../replica.ts";
import { encodeRaft } from "../wire/raft-wire.ts";

type EntriesSend = Extract<Send, { kind: "entries" }>;

/** The log counts the padding and the markers between frames towards a read's limit, and Raft does not. */
const FILE_BYTES_FACTOR = 2;

/** Called when a peer needs an entry whose body this node has lost. */
export type EntryLacks = (index: LogIndex) => void;

export class AppendSender {
  readonly #replica: Replica;
  readonly #links: Links;
  readonly #output: OutputDraft;
  readonly #entryLacks: EntryLacks;

  constructor(replica: Replica, links: Links, output: OutputDraft, entryLacks: EntryLacks) {
    this.#replica = replica;
    this.#links = links;
    this.#output = output;
    this.#entryLacks = entryLacks;
  }

  /** `wallMs` is this machine's clock, which the answer to a leader carries. */
  send(now: Instant, send: Exclude<Send, { kind: "snapshot" }>, wallMs: WallMs): void {
    if (send.kind === "message") {
      const route = this.#links.routeTo(send.to, "control");
      if (route === null) return;
      this.#links.send(route.link, encodeRaft(route.route, send.message, undefined, wallMs));
      return;
    }
    this.#load(now, send);
  }

  #load(now: Instant, send: EntriesSend): void {
    if (this.#links.routeTo(send.to, "bulk") === null) return;
    const { lastIndex, isPipelined } = send;
    const bytesMax = isPipelined ? FILE_BYTES_FACTOR * send.bytesMax : send.bytesMax;
    const index = (send.prevIndex + 1) as LogIndex;
    const entries = this.#replica.log.readResident(index, lastIndex, bytesMax);
    if (entries !== null) {
      this.#sendEntries(send, entries);
      return;
    }
    const place = { from: { kind: "index", index }, lastIndex, bytesMax } as const;
    this.#replica.read(now, place, (read, at) => this.#onRead(at, send, read));
  }

  #onRead(now: Instant, send: EntriesSend, read: LogRead): void {
    if (!this.#isLed(send)) return;
    if (read.kind === "entries") {
      this.#sendEntries(send, read.entries);
      // A read ends with its file. The peer would refuse the next append if the rest stayed behind.
      const last = read.entries.at(-1);
      if (send.isPipelined && last !== undefined && last.index < send.lastIndex)
        this.#load(now, { ...send, prevIndex: last.index, prevTerm: last.term });
      return;
    }
    const index = (send.prevIndex + 1) as LogIndex;
    const facts = { peer: send.to, index, fault: read.fault.code };
    this.#output.notice("error", "replication-read-failed", facts);
    if (read.fault.code === "not-serving") this.#entryLacks(index);
  }

  /**
   * An append is sent only while this node leads its term. Later the log may have another leader's
   * entries at the same indexes.
   */
  #isLed({ term }: EntriesSend): boolean {
    const { raft } = this.#replica;
    return raft?.role === "leader" && raft.term === term;
  }

  #sendEntries(send: EntriesSend, entries: readonly Entry[]): void {
    const { term, prevIndex, prevTerm, commitIndex, round } = send;
    const route = this.#links.routeTo(send.to, "bulk");
    if (route === null || !this.#isLed(send) || entries[0]?.prevTerm !== prevTerm) return;
    const place = { term, prevIndex, prevTerm, commitIndex, round };
    const message: RaftMessage = { kind: "append-request", ...place, entries };
    this.#links.send(route.link, encodeRaft(route.route, message));
  }
}
