// Checks that nodes respect the limits of their options: messages in the mailbox, appends in flight
// to a peer, and cached frames.

import { FRAME_HEADER_BYTES } from "../../src/base/entry.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { isBoundedMail, MAIL_CLASSES } from "../../src/node/mailbox.ts";
import type { Computer } from "../observe/observer.ts";
import type { Plan } from "../plan/plan.ts";
import type { Report } from "./violation.ts";

/** Checks every seventh turn of all nodes together. No limit is a multiple of seven. */
const TURNS_A_LOOK = 7;
const BOUNDED_MAIL = MAIL_CLASSES.filter(isBoundedMail);

export class Bounds {
  readonly #options: Plan["options"];
  readonly #report: Report;
  #turns = 0;

  constructor({ options }: Plan, report: Report) {
    this.#options = options;
    this.#report = report;
  }

  afterTurn({ name, host }: Computer): void {
    // PERF: not in every turn, because a value that exceeds its limit does so for a while.
    if (host === null || ++this.#turns % TURNS_A_LOOK > 0) return;
    const [raft, log] = [host.raft(), host.log()];
    const mail = host.mail();
    const { mailboxEventsMax, appendsInFlightMax, appendBytesMax } = this.#options;
    const { cacheBytesMax, batchBytesMax } = this.#options;
    for (const mailClass of BOUNDED_MAIL) {
      // Each request that waits may have its cancellation behind it, which is never refused.
      const countMax = mailClass.startsWith("client-") ? 2 * mailboxEventsMax : mailboxEventsMax;
      this.#check(name, "messages of class ", mailClass, mail[mailClass], countMax);
    }
    // The last append in flight may contain a single entry of any size.
    const bytesMax = appendsInFlightMax * appendBytesMax + batchBytesMax + FRAME_HEADER_BYTES;
    for (const { peer, inFlight, bytesInFlight } of raft?.peers ?? []) {
      this.#check(name, "appends in flight to ", peer, inFlight, appendsInFlightMax);
      this.#check(name, "bytes of appends in flight to ", peer, bytesInFlight, bytesMax);
    }
    // Entries that are not durable have to stay in memory.
    if (log.state === "open" && log.end.index === log.durableIndex)
      this.#check(name, "bytes of durable frames in memory", "", log.cachedBytes, cacheBytesMax);
  }

  /** `what` and `where` make one phrase for the violation. */
  #check(node: NodeId, what: string, where: string, count: number, countMax: number): void {
    if (count <= countMax) return;
    const facts = [`${node} may hold ${countMax} ${what}${where}`, `it holds ${count}`] as const;
    this.#report({ property: "bounded", facts, node });
  }
}
