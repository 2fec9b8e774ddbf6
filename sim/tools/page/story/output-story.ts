// Tells what leaves a simulated node: its vote to the disk, its promises to peers, and its answers
// to clients. It waits for the end of each turn, because only then is the state of Raft known.

import type { DiskOperation, DiskResult } from "../../../../src/core/base/disk.ts";
import type { Entry } from "../../../../src/core/entries/entry.ts";
import { HARD_STATE_FILE } from "../../../../src/core/log/format/file-names.ts";
import type { MembershipChange } from "../../../../src/core/ports/client-requests.ts";
import type { RaftMessage, RaftStatus } from "../../../../src/core/raft/protocol.ts";
import type { ShortAnswer, ShortRequest } from "../../../cluster/requests.ts";
import { listOf } from "../../../observe/format.ts";
import type { Computer, Observer } from "../../../observe/observer.ts";
import type { KnownNode, RaftStory } from "./raft-story.ts";
import type { Teller } from "./teller.ts";

type Telling = (known: KnownNode, before: RaftStatus) => void;

export class OutputStory implements Observer {
  readonly #teller: Teller;
  readonly #story: RaftStory;
  /** By place: what waits for the end of the turn, and the state after the turn before. */
  readonly #waiting: Telling[][] = [];
  readonly #before: (RaftStatus | undefined)[] = [];
  /** The last entry that had each batch of a producer. */
  readonly #batches = new Map<string, Pick<Entry, "index" | "term">>();
  /** The open requests of operators, by node and number. */
  readonly #tasks = new Map<string, string>();

  constructor(teller: Teller, story: RaftStory) {
    this.#teller = teller;
    this.#story = story;
  }

  nodeStarted({ place }: Computer): void {
    this.#waiting[place] = [];
    this.#before[place] = undefined;
  }

  afterTurn({ place }: Computer): void {
    const [known, before] = [this.#story.nodes.get(place), this.#before[place]];
    for (const tell of this.#waiting[place]?.splice(0) ?? [])
      if (known !== undefined) tell(known, before ?? known.raft);
    this.#before[place] = known?.raft;
  }

  operationSubmitted(node: Computer, operation: DiskOperation): void {
    if (operation.kind === "write-at" && operation.file === HARD_STATE_FILE)
      this.#later(node, () => this.#teller.say(node, 0, "writes its term and vote to its disk."));
  }

  operationCompleted(node: Computer, operation: DiskOperation, result: DiskResult): void {
    if (operation.kind === "sync" && operation.file === HARD_STATE_FILE && result.kind !== "failed")
      this.#teller.say(node, 0, "has fsynced its term and vote.");
  }

  frameSent(
    node: Computer,
    _to: string,
    _lane: unknown,
    _frame: unknown,
    message: RaftMessage | null,
  ): void {
    if (message !== null) this.#later(node, (known, before) => this.#check(known, before, message));
  }

  offered(node: Computer, request: ShortRequest): void {
    const task =
      request.kind === "change-membership"
        ? describeChange(request.change)
        : request.kind === "transfer-leadership"
          ? `hand its leadership to ${request.to ?? "another node"}`
          : null;
    if (task === null || node.raft?.role !== "leader") return;
    this.#tasks.set(`${node.name} ${request.requestId}`, task);
    this.#teller.say(node, 1, `is asked to ${task}.`);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    const task = this.#tasks.get(`${node.name} ${answer.requestId}`);
    this.#tasks.delete(`${node.name} ${answer.requestId}`);
    if (answer.kind === "fault" && task !== undefined)
      this.#teller.say(
        node,
        1,
        `does not confirm the request to ${task}: ${"what" in answer.fault ? answer.fault.what : answer.fault.code}.`,
      );
    else if (answer.kind === "appended") {
      const what = `confirms entry ${answer.index} to a client${answer.duplicate ? ", which had sent it before" : ""}.`;
      this.#later(node, () => this.#teller.say(node, 0, what));
    } else if (answer.kind === "tail" || answer.kind === "fetched") {
      const { kind, endOffset } = answer;
      this.#later(node, (known) => this.#tellRead(known, endOffset, kind === "tail"));
    }
  }

  #later({ place }: Computer, tell: Telling): void {
    this.#waiting[place]?.push(tell);
  }

  #tellRead(known: KnownNode, endOffset: number, isLinearizable: boolean): void {
    const { node, raft } = known;
    const { lastIndex, commitIndex } = raft;
    const what = `tells a client that the log ends at offset ${endOffset}`;
    const isWhole = endOffset === raft.endOffset && commitIndex < lastIndex;
    const open = `. That is the end of all its ${lastIndex} entries, but only ${commitIndex} are committed`;
    if (isLinearizable && this.#isBeforeOwnTerm(known, commitIndex))
      this.#teller.accuse(node, `${what}, ${TOO_EARLY}`);
    else this.#teller.say(node, 0, `${what}${isWhole ? open : ""}.`);
  }

  #check(known: KnownNode, before: RaftStatus, message: RaftMessage): void {
    const { node, raft } = known;
    const accuse = (what: string) => this.#teller.accuse(node, what);
    if (message.kind === "append-request")
      for (const entry of message.entries) this.#checkBatch(known, entry);
    else if (message.kind === "append-reply") {
      const durable = Math.max(before.durableIndex, raft.durableIndex);
      if (message.matchIndex > durable)
        accuse(
          `confirms entry ${message.matchIndex}, but has fsynced only up to entry ${durable}. A power loss would take it.`,
        );
    } else if (message.kind === "vote-reply") {
      const isNew =
        message.term > before.term || (message.term === before.term && before.votedFor === null);
      if (message.granted && !message.preVote && isNew)
        accuse("sends its vote before it is fsynced. After a power loss it could vote again.");
    } else if (message.kind === "read-reply" && message.readIndex !== null)
      if (this.#isBeforeOwnTerm(known, message.readIndex)) accuse(`allows a read, ${TOO_EARLY}`);
  }

  #checkBatch({ node, cluster, raft }: KnownNode, entry: Entry): void {
    const { index, term, producerId, epoch, sequence, count, partition } = entry;
    if (producerId === 0 || count === 0 || term !== raft.term) return;
    const key = JSON.stringify([cluster, partition, producerId, epoch, sequence]);
    const earlier = this.#batches.get(key);
    if (earlier?.term === term && earlier.index >= index) return;
    this.#batches.set(key, { index, term });
    if (
      earlier !== undefined &&
      this.#story.logs.termAt(cluster, raft, earlier.index) === earlier.term
    )
      this.#teller.accuse(
        node,
        `has stored a client's retry as entry ${index}, although entry ${earlier.index} has that append (sequence ${sequence} of producer ${producerId}).`,
      );
  }

  /** Whether the node leads, and this entry is of an earlier leader. */
  #isBeforeOwnTerm({ cluster, raft }: KnownNode, index: number): boolean {
    return raft.role === "leader" && this.#story.logs.termAt(cluster, raft, index) < raft.term;
  }
}

const TOO_EARLY =
  "before it has committed an entry of its own term. Until then it does not know what earlier leaders committed.";

function describeChange(change: MembershipChange): string {
  if (change.kind === "set") return `make ${listOf(change.voters)} the voters`;
  if (change.kind === "replace") return `replace ${change.name} by ${change.withName}`;
  return `${change.kind} ${change.name}`;
}
