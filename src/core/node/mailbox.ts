// The events that wait for one node, in classes with a limit each, so that a flood of one kind
// takes no room from the others. Disk results are never refused; the node limits how many
// operations are under way.

import { assert, assertAtMost } from "../base/assert.ts";
import type { RequestId } from "../base/ids.ts";
import type { ClientRequest } from "../ports/client-requests.ts";
import type { NodeEvent } from "./protocol.ts";

/** In the order in which they are taken. */
export const MAIL_CLASSES = [
  "disk",
  "admin",
  "peer-control",
  "peer-bulk",
  // A closed link comes after everything that arrived on it.
  "peer-gone",
  "client-write",
  "client-read",
] as const;

/** Classes that are never refused; the node itself limits how much there can be. */
const UNBOUNDED: ReadonlySet<string> = new Set(["disk", "admin", "peer-gone"]);

export type MailClass = (typeof MAIL_CLASSES)[number];

/** Whether mail of this class is refused when there is too much of it. */
export function isBoundedMail(mailClass: MailClass): boolean {
  return !UNBOUNDED.has(mailClass);
}

export class Mailbox {
  readonly #eventsMax: number;
  readonly #byClass: Record<MailClass, Queue> = {
    disk: new Queue(isBoundedMail("disk")),
    admin: new Queue(isBoundedMail("admin")),
    "peer-control": new Queue(isBoundedMail("peer-control")),
    "peer-bulk": new Queue(isBoundedMail("peer-bulk")),
    "peer-gone": new Queue(isBoundedMail("peer-gone")),
    "client-write": new Queue(isBoundedMail("client-write")),
    "client-read": new Queue(isBoundedMail("client-read")),
  };
  /** In the order of MAIL_CLASSES. */
  readonly #queues = MAIL_CLASSES.map((mailClass) => this.#byClass[mailClass]);
  #size = 0;

  /** `eventsMax` limits each class but "disk", "admin" and "peer-gone". */
  constructor(eventsMax: number) {
    this.#eventsMax = eventsMax;
  }

  get size(): number {
    return this.#size;
  }

  /** How many events wait in each class. */
  sizes(): Readonly<Record<MailClass, number>> {
    const queues = this.#byClass;
    return {
      disk: queues.disk.size,
      admin: queues.admin.size,
      "peer-control": queues["peer-control"].size,
      "peer-bulk": queues["peer-bulk"].size,
      "peer-gone": queues["peer-gone"].size,
      "client-write": queues["client-write"].size,
      "client-read": queues["client-read"].size,
    };
  }

  /** True while messages of peers wait: time must not pass before them. */
  get peersWait(): boolean {
    return this.#byClass["peer-control"].size > 0 || this.#byClass["peer-bulk"].size > 0;
  }

  /** False when the class is full: nothing was taken. */
  offer(mailClass: MailClass, event: NodeEvent): boolean {
    const queue = this.#byClass[mailClass];
    if (queue.isBounded && queue.size >= this.#eventsMax) return false;
    queue.push(event);
    this.#size++;
    return true;
  }

  /**
   * A client takes a request back. This is never refused, and comes after the request if that still
   * waits here: a node ignores the cancellation of a request that it does not know.
   */
  cancel(request: Extract<ClientRequest, { kind: "cancel" }>): void {
    const { requestId } = request;
    const clients = [this.#byClass["client-write"], this.#byClass["client-read"]];
    const queue = clients.find((each) => each.hasRequest(requestId)) ?? this.#byClass.admin;
    queue.push({ kind: "request", request });
    this.#size++;
  }

  /** At most `count` events, class by class, each class in order of arrival. */
  take(count: number): NodeEvent[] {
    const taken: NodeEvent[] = [];
    for (const queue of this.#queues) {
      if (queue.size === 0 || (queue === this.#byClass["peer-gone"] && this.peersWait)) continue;
      // Each class gets at least its share of the turn.
      const share = Math.max(count - taken.length, Math.ceil(count / MAIL_CLASSES.length));
      for (let left = Math.min(share, queue.size); left > 0; left--) taken.push(queue.shift());
    }
    this.#size -= taken.length;
    return taken;
  }

  checkBounds(): void {
    for (const queue of this.#queues) queue.checkBounds();
  }
}

/** First in, first out, in amortised constant time. */
class Queue {
  readonly isBounded: boolean;
  #items: NodeEvent[] = [];
  #from = 0;

  constructor(isBounded: boolean) {
    this.isBounded = isBounded;
  }

  get size(): number {
    return this.#items.length - this.#from;
  }

  hasRequest(id: RequestId): boolean {
    for (let at = this.#from; at < this.#items.length; at++) {
      const event = this.#items[at];
      if (event?.kind === "request" && event.request.requestId === id) return true;
    }
    return false;
  }

  push(event: NodeEvent): void {
    this.#items.push(event);
  }

  shift(): NodeEvent {
    const event = this.#items[this.#from];
    assert(event !== undefined, "an empty queue has nothing to take");
    this.#from++;
    // A queue that never runs empty must also let go of the events that were taken.
    if (2 * this.#from >= this.#items.length) {
      this.#items = this.#items.slice(this.#from);
      this.#from = 0;
    }
    return event;
  }

  checkBounds(): void {
    assertAtMost("the places of a queue", this.#items, 2 * this.size);
  }
}
