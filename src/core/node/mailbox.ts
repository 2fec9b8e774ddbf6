// The events that wait for one node, in classes with a limit each, so that a flood of one kind
// takes no room from the others. Disk results are never refused; the node limits how many
// operations are under way.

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
  readonly #byClass: Record<MailClass, NodeEvent[]> = {
    disk: [],
    admin: [],
    "peer-control": [],
    "peer-bulk": [],
    "peer-gone": [],
    "client-write": [],
    "client-read": [],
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
      disk: queues.disk.length,
      admin: queues.admin.length,
      "peer-control": queues["peer-control"].length,
      "peer-bulk": queues["peer-bulk"].length,
      "peer-gone": queues["peer-gone"].length,
      "client-write": queues["client-write"].length,
      "client-read": queues["client-read"].length,
    };
  }

  /** True while messages of peers wait: time must not pass before them. */
  get peersWait(): boolean {
    return this.#byClass["peer-control"].length > 0 || this.#byClass["peer-bulk"].length > 0;
  }

  /** False when the class is full: nothing was taken. */
  offer(mailClass: MailClass, event: NodeEvent): boolean {
    const queue = this.#byClass[mailClass];
    if (queue.length >= this.#eventsMax && isBoundedMail(mailClass)) return false;
    queue.push(event);
    this.#size++;
    return true;
  }

  /**
   * A client takes a request back. This is never refused, and comes after the request if that still
   * waits here: a node ignores the cancellation of a request that it does not know.
   */
  cancel(request: Extract<ClientRequest, { kind: "cancel" }>): void {
    const isRequest = (event: NodeEvent): boolean =>
      event.kind === "request" && event.request.requestId === request.requestId;
    const clients = [this.#byClass["client-write"], this.#byClass["client-read"]];
    const queue = clients.find((each) => each.some(isRequest)) ?? this.#byClass.admin;
    queue.push({ kind: "request", request });
    this.#size++;
  }

  /** At most `count` events, class by class, each class in order of arrival. */
  take(count: number): NodeEvent[] {
    let taken: NodeEvent[] | null = null;
    for (let nth = 0; this.#size > 0 && nth < this.#queues.length; nth++) {
      const queue = this.#queues[nth] as NodeEvent[];
      if (queue.length === 0 || (queue === this.#byClass["peer-gone"] && this.peersWait)) continue;
      // Each class gets at least its share of the turn.
      const share = Math.max(count - (taken?.length ?? 0), Math.ceil(count / MAIL_CLASSES.length));
      const events = queue.splice(0, share);
      this.#size -= events.length;
      taken = taken === null ? events : taken.concat(events);
    }
    return taken ?? [];
  }
}
