// Finds the expected events in what programs ask of nodes, and in the answers.

import type { GroupAnswer } from "../../src/core/groups/group-requests.ts";
import { REQUEST_IDS, type ShortAnswer, type ShortRequest } from "../cluster/requests.ts";
import type { Computer, Observer } from "../observe/observer.ts";
import type { ExpectedEventLog } from "./event-log.ts";

export class ProgramEvents implements Observer {
  readonly #log: ExpectedEventLog;
  /** The transactional id of each request to end a transaction. */
  readonly #ends = new Map<number, string>();
  readonly #generations = new Set<number>();
  /** The first node that has answered Kafka's consumer protocol, and its last epoch. */
  #first: { readonly node: Computer; readonly epoch: number } | null = null;

  constructor(log: ExpectedEventLog) {
    this.#log = log;
  }

  offered(_node: Computer, request: ShortRequest): void {
    if (request.kind !== "append") return;
    const { control } = request.draft;
    if (request.topic) this.#log.addOnce(null, "takes-topic", request.topic.name);
    if (control?.kind === "group" && control.change.kind === "commit")
      for (const { metadata } of control.change.offsets)
        if (metadata) this.#log.addOnce(null, "takes-note", metadata);
    if (control?.kind === "transaction" && control.change.kind === "end")
      this.#ends.set(request.requestId, control.change.id);
  }

  answered(node: Computer, answer: ShortAnswer): void {
    if (answer.requestId < REQUEST_IDS) return;
    if (answer.kind === "fault") {
      const [{ code }, id] = [answer.fault, this.#ends.get(answer.requestId)];
      this.#log.add(node, "refuses-program", code);
      if (id !== undefined && code === "producer-fenced") this.#log.add(node, "fences-end", id);
    } else if (answer.kind === "appended") {
      if (answer.duplicate) this.#log.add(node, "repeats-offset");
    } else if (answer.kind === "group-member") this.#toldMember(node, answer.answer);
    else this.#served(node, answer);
  }

  #served(node: Computer, answer: ShortAnswer): void {
    const results =
      answer.kind === "fetched-partitions" ? answer.parts.map(({ result }) => result) : [answer];
    const reads = results.flatMap((result) => ("entries" in result ? [result.entries] : []));
    const entries = reads.flat();
    if (reads.length > 1) this.#log.add(node, "serves-program", "partitions");
    if (entries.length > 0) this.#log.add(node, "serves-program", "records");
    if (entries.some(({ isCompacted }) => isCompacted))
      this.#log.add(node, "serves-program", "compacted");
  }

  #toldMember(node: Computer, told: GroupAnswer): void {
    if (told.kind === "alive") this.#log.addOnce(node, "coordinates");
    if (told.kind === "joined") {
      this.#log.add(node, "admits");
      if (!this.#generations.has(told.generation)) this.#log.add(node, "begins-generation");
      this.#generations.add(told.generation);
    }
    if (told.kind !== "assigned") return;
    for (const _ of told.givesUp) this.#log.add(node, "revokes");
    if (told.consumer === undefined) return;
    this.#log.addOnce(node, "assigns");
    if ((this.#first?.node ?? node) === node) this.#first = { node, epoch: told.generation };
    else if (told.generation !== this.#first?.epoch) this.#log.add(node, "changes-epoch");
  }
}
