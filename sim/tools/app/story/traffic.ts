// Watches what the nodes answer to the processes of a user's program, in either protocol. It writes
// their appends, deliveries, commits and rebalances into the story, and tells a process which point
// it has reached before the answer gets there.

import type { LogIndex } from "../../../../src/core/base/ids.ts";
import { decodeTopicLists } from "../../../../src/core/entries/consumer-protocol.ts";
import {
  type Draft,
  type EntryHead,
  isMarker,
  type PartitionSpan,
  spanOf,
} from "../../../../src/core/entries/entry.ts";
import type { GroupOffset } from "../../../../src/core/entries/groups.ts";
import type { TopicPlace } from "../../../../src/core/entries/topics.ts";
import {
  DEFAULT_PLACE,
  type FetchPart,
  type PartitionEntries,
} from "../../../../src/core/ports/client-requests.ts";
import type { CommittedLog } from "../../../checks/raft/committed-log.ts";
import type { ShortAnswer, ShortRequest } from "../../../cluster/requests.ts";
import type { Computer } from "../../../observe/observer.ts";
import type { EventLoop } from "../../../programs/event-loop.ts";
import type { AppPoint } from "../app-plan.ts";
import type { AppProcess } from "../process.ts";
import type { AppStory } from "./story.ts";

type Of<Union, Kind> = Extract<Union, { kind: Kind }>;

const nameOf = ({ name, partition }: TopicPlace) => `${name}/${partition}`;

/** A request that is on its way takes effect, whatever happens to its sender. */
const lateNoteOf = (process: AppProcess): string =>
  process.isDead || process.isIn("frozen") ? "sent before it stopped" : "";
const UNANSWERED = "the fault keeps the answer from it";
const UNHEARD = "the fault keeps this from it";

/** An append of records that a node has taken, and that the story does not have yet. */
interface OpenAppend {
  readonly process: AppProcess;
  readonly request: Of<ShortRequest, "append">;
  /** Its entry comes after this one. */
  readonly after: LogIndex;
  /** Whether its node can no longer answer that it is stored. */
  isUnanswered(): boolean;
}

export class Traffic {
  readonly #story: AppStory;
  readonly #loop: EventLoop;
  /** Null in a run without checkers. */
  readonly #committed: CommittedLog | null;
  /** By the id of the request. */
  readonly #open = new Map<number, OpenAppend>();
  /** The committed entries of records that the story does not have yet. */
  readonly #untold = new Map<LogIndex, EntryHead>();
  readonly #told = new Set<LogIndex>();
  #seenIndex = 0;
  readonly #sawTimeout: (ms: number) => void;
  readonly #asked = new Map<number, { process: AppProcess; request: ShortRequest }>();
  /** By the partition's id. */
  readonly #names = new Map<number, string>([[0, nameOf(DEFAULT_PLACE)]]);
  /** What each process last heard of its partitions, by group. */
  readonly #shares = new Map<AppProcess, Map<string, { text: string; end?: () => void }>>();

  constructor(
    story: AppStory,
    loop: EventLoop,
    committed: CommittedLog | null,
    sawTimeout: (ms: number) => void,
  ) {
    this.#story = story;
    this.#loop = loop;
    this.#committed = committed;
    this.#sawTimeout = sawTimeout;
  }

  offered(process: AppProcess | undefined, node: Computer, request: ShortRequest): void {
    if (process === undefined || request.kind === "cancel") return;
    this.#asked.set(request.requestId, { process, request });
    if (request.kind === "group-member" && "sessionTimeoutMs" in request.request)
      this.#sawTimeout(request.request.sessionTimeoutMs);
    if (request.kind !== "append") return;
    const { control, count, bodyCrc } = request.draft;
    if (control?.kind === "transaction" && control.change.kind === "init")
      this.#sawTimeout(control.change.timeoutMs);
    if (control === undefined && this.#committed !== null) {
      const [{ host }, { requestId }] = [node, request];
      const isUnanswered = (): boolean => node.host !== host || !this.#asked.has(requestId);
      const after = this.#committed.lastIndex;
      this.#open.set(requestId, { process, request, after, isUnanswered });
    }
    const place = (request.topic ?? DEFAULT_PLACE).name;
    const what =
      control === undefined ? `${count} records for ${place}` : `a ${control.kind} change`;
    this.#story.step(`${process.name} sends ${what} with the checksum ${bodyCrc.toString(16)}`);
  }

  /** Returns the process that has asked. */
  answered(answer: ShortAnswer): AppProcess | undefined {
    this.#learnNames(answer);
    const asked = this.#asked.get(answer.requestId);
    if (asked === undefined) return undefined;
    this.#asked.delete(answer.requestId);
    const point = this.#tell(asked.process, asked.request, answer);
    const { request } = asked;
    const isAppend = point === "after-append" && request.kind === "append";
    const topic = isAppend ? (request.topic ?? DEFAULT_PLACE).name : undefined;
    // A node is in its turn now.
    if (point !== null) this.#loop.soon(() => asked.process.reach(point, topic));
    return asked.process;
  }

  /** Tells the appends that are committed although their nodes have crashed or given up. */
  tellLostAnswers(): void {
    while (this.#seenIndex < (this.#committed?.lastIndex ?? 0)) {
      const head = this.#committed?.at(++this.#seenIndex as LogIndex) as EntryHead;
      if (this.#open.size > 0 && spanOf(head) !== null && !this.#told.has(head.index))
        this.#untold.set(head.index, head);
    }
    for (const head of this.#untold.values()) {
      const senders = [...this.#open].filter(([, append]) => this.#isEntryOf(append, head));
      if (senders.some(([, append]) => !append.isUnanswered())) continue;
      this.#untold.delete(head.index);
      const [requestId, append] = senders.at(-1) ?? [];
      if (requestId === undefined || append === undefined) continue;
      this.#open.delete(requestId);
      const { id, offset } = spanOf(head) as PartitionSpan;
      const place = this.#names.get(id) ?? nameOf(append.request.topic ?? DEFAULT_PLACE);
      this.#stored(append, place, { index: head.index, offset }, true);
    }
  }

  #isEntryOf({ request: { draft, topic = DEFAULT_PLACE }, after }: OpenAppend, head: EntryHead) {
    const place = this.#names.get((spanOf(head) as PartitionSpan).id);
    const fields = ["bodyCrc", "producerId", "sequence"] as const;
    const isOfTopic = place?.startsWith(`${topic.name}/`) ?? true;
    return head.index > after && isOfTopic && fields.every((name) => draft[name] === head[name]);
  }

  /** Tells each entry once. */
  #stored(
    { process, request }: Pick<OpenAppend, "process" | "request">,
    place: string,
    { index, offset }: { readonly index: LogIndex; readonly offset: number },
    isAnswerLost: boolean,
  ): void {
    if (this.#told.has(index)) return;
    this.#told.add(index);
    this.#untold.delete(index);
    const [text, last] = [`${process.name} appends to ${place},`, offset + request.draft.count - 1];
    if (isAnswerLost) {
      this.#story.endLine(text);
      const lost = `an append by ${process.name} is stored in ${place} although its answer is lost,`;
      this.#story.offsets(lost, offset, last);
    } else
      this.#story.offsets(
        text,
        offset,
        last,
        lateNoteOf(process) || (process.isDeaf ? UNANSWERED : ""),
      );
  }

  #learnNames(answer: ShortAnswer): void {
    for (const { name, partitions } of answer.kind === "topics" ? answer.topics : [])
      for (const [partition, { id }] of partitions.entries())
        this.#names.set(id, nameOf({ name, partition }));
    const found = answer.kind === "partitions" ? answer.partitions : [];
    for (const place of answer.kind === "group-member" ? answer.places : found)
      if ("id" in place) this.#names.set(place.id, `${place.topic}/${place.partition}`);
  }

  #tell(process: AppProcess, request: ShortRequest, answer: ShortAnswer): AppPoint | null {
    if (request.kind === "append") return this.#changed(process, request, answer);
    if (process.isDead) return null;
    if (request.kind === "group-member") return this.#member(process, request, answer);
    if (request.kind === "fetch" && answer.kind === "fetched")
      this.#delivered(process, { topic: DEFAULT_PLACE, ...request }, answer);
    if (request.kind === "fetch-partitions" && answer.kind === "fetched-partitions")
      for (const { nth, result } of answer.parts)
        if ("entries" in result) this.#delivered(process, request.parts[nth] as FetchPart, result);
    return null;
  }

  #delivered(process: AppProcess, { topic, from }: FetchPart, { entries }: PartitionEntries): void {
    const spans = entries.filter((entry) => !isMarker(entry)).map((one) => one.partition ?? one);
    const [first, last] = [spans[0], spans.at(-1)];
    if (first === undefined || last === undefined) return;
    process.noteWork();
    const text = `the cluster delivers ${nameOf(topic)} to ${process.name},`;
    this.#story.offsets(
      text,
      Math.max(from, first.offset),
      last.offset + last.count - 1,
      process.isDeaf ? UNHEARD : "",
    );
  }

  #changed(
    process: AppProcess,
    request: Of<ShortRequest, "append">,
    answer: ShortAnswer,
  ): AppPoint | null {
    const { control } = request.draft;
    const [who, note] = [process.name, lateNoteOf(process)];
    if (answer.kind === "fault" && answer.fault.code !== "not-leader") {
      const what = control === undefined ? "an append" : `a ${control.kind} change`;
      this.#story.routine(`${what} by ${who} fails: ${answer.fault.code}`);
    }
    const mayBeStored = answer.kind === "fault" && answer.fault.code === "outcome-unknown";
    if (!mayBeStored) this.#open.delete(request.requestId);
    if (answer.kind !== "appended") return null;
    if (control !== undefined) return this.#isCommit(who, control, note) ? "after-commit" : null;
    const place = `${(request.topic ?? DEFAULT_PLACE).name}/${answer.partition ?? 0}`;
    this.#stored({ process, request }, place, answer, answer.duplicate);
    return answer.duplicate ? null : "after-append";
  }

  /** False if the entry is no commit. */
  #isCommit(who: string, control: NonNullable<Draft["control"]>, note: string): boolean {
    const tell = (verb: string, offsets: readonly GroupOffset[]) => {
      for (const { partition, offset } of offsets) {
        const text = `${who} ${verb} ${this.#names.get(partition) ?? "a partition"} up to`;
        this.#story.position(text, offset, note);
      }
    };
    if (control.kind === "cursor" && control.offset !== null) {
      const text = `${who} commits the cursor ${control.name} up to`;
      this.#story.position(text, control.offset, note);
      return true;
    }
    if (control.kind !== "group" && control.kind !== "transaction") return false;
    const { change } = control;
    if (change.kind === "commit") tell("commits", change.offsets);
    if (change.kind === "offsets") tell("is about to commit", change.commit.offsets);
    if (change.kind !== "end") return change.kind === "commit";
    this.#story.routine(`${who} ${change.outcome}s a transaction${note && ` (${note})`}`);
    for (const { offsets } of change.commits) tell("commits", offsets);
    return change.outcome === "commit";
  }

  #member(process: AppProcess, asked: Of<ShortRequest, "group-member">, answer: ShortAnswer) {
    const { group } = asked.request;
    const heard = this.#shareIn(answer);
    if (answer.kind === "group-member" && answer.answer.kind === "left") process.workedAtMs = null;
    else process.noteWork();
    const shares = this.#shares.get(process) ?? new Map();
    if (heard === null || shares.get(group)?.text === heard.text) return null;
    shares.get(group)?.end?.();
    const end = heard.point === "after-handover" ? process.begin("owner", heard.text) : undefined;
    this.#shares.set(process, shares.set(group, { text: heard.text, end }));
    const note = process.isDeaf ? ` (${UNHEARD})` : "";
    this.#story.event(`${process.name} ${heard.text} in the group ${group}${note}`);
    return heard.point;
  }

  #shareIn(answer: ShortAnswer): { readonly text: string; readonly point: AppPoint | null } | null {
    const owns = (names: readonly string[]) =>
      names.length === 0
        ? { text: "owns nothing", point: null }
        : ({ text: `owns ${names.join(", ")}`, point: "after-handover" } as const);
    if (answer.kind === "fault") {
      const { code } = answer.fault;
      if (code === "rebalance-in-progress")
        return { text: "must join again", point: "before-handover" };
      return code === "unknown-member" ? { text: "is no longer", point: null } : null;
    }
    if (answer.kind !== "group-member") return null;
    const said = answer.answer;
    if (said.kind === "left") return { text: "is no longer", point: null };
    if (said.kind === "synced") {
      const lists = [...(decodeTopicLists("assignment", said.assignment) ?? [])];
      return owns(lists.flatMap(([topic, numbers]) => numbers.map((nth) => `${topic}/${nth}`)));
    }
    if (said.kind !== "assigned") return null;
    const named = (ids: readonly number[]) => ids.flatMap((id) => this.#names.get(id) ?? []);
    if (said.givesUp.length === 0) return owns(named(said.partitions));
    return { text: `must give up ${named(said.givesUp).join(", ")}`, point: "before-handover" };
  }
}
