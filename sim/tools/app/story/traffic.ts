// Watches what the nodes answer to the processes of a user's program, in either protocol. It writes
// their appends, deliveries, commits and rebalances into the story, and tells a process which point
// it has reached before the answer gets there.

import { decodeTopicLists } from "../../../../src/core/entries/consumer-protocol.ts";
import { type Draft, isMarker } from "../../../../src/core/entries/entry.ts";
import type { GroupOffset } from "../../../../src/core/entries/groups.ts";
import type { TopicPlace } from "../../../../src/core/entries/topics.ts";
import {
  DEFAULT_PLACE,
  type FetchPart,
  type PartitionEntries,
} from "../../../../src/core/ports/client-requests.ts";
import type { Answer, ClientRequest } from "../../../cluster/requests.ts";
import type { EventLoop } from "../../../programs/event-loop.ts";
import type { AppPoint } from "../app-plan.ts";
import type { Process } from "../process.ts";
import type { Story } from "./story.ts";

type Of<Union, Kind> = Extract<Union, { kind: Kind }>;

const nameOf = ({ name, partition }: TopicPlace) => `${name}/${partition}`;

/** A request that is on its way takes effect, whatever happens to its sender. */
const lateNoteOf = (process: Process): string =>
  process.isDead || process.isIn("frozen") ? "sent before it stopped" : "";
const UNHEARD = "the fault keeps this from it";

export class Traffic {
  readonly #story: Story;
  readonly #loop: EventLoop;
  readonly #sawTimeout: (ms: number) => void;
  readonly #asked = new Map<number, { process: Process; request: ClientRequest }>();
  /** By the partition's id. */
  readonly #names = new Map<number, string>([[0, nameOf(DEFAULT_PLACE)]]);
  /** What each process last heard of its partitions, by group. */
  readonly #shares = new Map<Process, Map<string, { text: string; end?: () => void }>>();

  constructor(story: Story, loop: EventLoop, sawTimeout: (ms: number) => void) {
    this.#story = story;
    this.#loop = loop;
    this.#sawTimeout = sawTimeout;
  }

  offered(process: Process | undefined, request: ClientRequest): void {
    if (process === undefined || request.kind === "cancel") return;
    this.#asked.set(request.requestId, { process, request });
    if (request.kind === "group-member" && "sessionTimeoutMs" in request.request)
      this.#sawTimeout(request.request.sessionTimeoutMs);
    if (request.kind !== "append") return;
    const { control, count, bodyCrc } = request.draft;
    if (control?.kind === "transaction" && control.change.kind === "init")
      this.#sawTimeout(control.change.timeoutMs);
    const place = (request.topic ?? DEFAULT_PLACE).name;
    const what =
      control === undefined ? `${count} records for ${place}` : `a ${control.kind} change`;
    this.#story.step(`${process.name} sends ${what} with the checksum ${bodyCrc.toString(16)}`);
  }

  /** Returns the process that has asked. */
  answered(answer: Answer): Process | undefined {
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

  #learnNames(answer: Answer): void {
    for (const { name, partitions } of answer.kind === "topics" ? answer.topics : [])
      for (const [partition, { id }] of partitions.entries())
        this.#names.set(id, nameOf({ name, partition }));
    const found = answer.kind === "partitions" ? answer.partitions : [];
    for (const place of answer.kind === "group-member" ? answer.places : found)
      if ("id" in place) this.#names.set(place.id, `${place.topic}/${place.partition}`);
  }

  #tell(process: Process, request: ClientRequest, answer: Answer): AppPoint | null {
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

  #delivered(process: Process, { topic, from }: FetchPart, { entries }: PartitionEntries): void {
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
    process: Process,
    request: Of<ClientRequest, "append">,
    answer: Answer,
  ): AppPoint | null {
    const { control, count } = request.draft;
    const [who, note] = [process.name, lateNoteOf(process)];
    if (answer.kind === "fault" && answer.fault.code !== "not-leader") {
      const what = control === undefined ? "an append" : `a ${control.kind} change`;
      this.#story.routine(`${what} by ${who} fails: ${answer.fault.code}`);
    }
    if (answer.kind !== "appended") return null;
    if (control !== undefined) return this.#committed(who, control, note) ? "after-commit" : null;
    if (answer.duplicate) return null;
    const { name } = request.topic ?? DEFAULT_PLACE;
    const text = `${who} appends to ${name}/${answer.partition ?? 0},`;
    this.#story.offsets(text, answer.offset, answer.offset + count - 1, note);
    return "after-append";
  }

  /** False if the entry is no commit. */
  #committed(who: string, control: NonNullable<Draft["control"]>, note: string): boolean {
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

  #member(process: Process, asked: Of<ClientRequest, "group-member">, answer: Answer) {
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

  #shareIn(answer: Answer): { readonly text: string; readonly point: AppPoint | null } | null {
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
