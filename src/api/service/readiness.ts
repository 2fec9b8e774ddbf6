// Whether a node is ready for clients, and for the next step of a rolling update: it knows the
// leader, and has everything that was committed when it began to follow it. It is checked in the
// same way as a linearizable read. A node whose disk hangs is not ready, nor is one that waits for
// its declared topics, or whose certificate has ended.

import { type Micros, millis } from "../../core/base/ids.ts";
import type { NodeStatus } from "../../core/ports/client-requests.ts";

/** The time for one attempt to catch up. */
export const CATCH_UP: Micros = millis(5000);

export interface ReadinessPorts {
  /** Null until there is a node. */
  readonly status: () => Pick<
    NodeStatus,
    "state" | "leader" | "isDiskHung" | "awaitsTopics"
  > | null;
  /** Resolves with true once this node has everything that was committed at the call. */
  readonly catchUp: () => Promise<boolean>;
  readonly hasEndedCertificate?: (() => boolean) | undefined;
}

export class Readiness {
  readonly #ports: ReadinessPorts;
  #isAsking = false;
  #hasCaughtUp = false;

  constructor(ports: ReadinessPorts) {
    this.#ports = ports;
  }

  /** Call it regularly: each call may begin what makes a later one return true. */
  poll(): boolean {
    const status = this.#ports.status();
    if (status?.state !== "serving" || status.leader === null || status.isDiskHung === true) {
      this.#hasCaughtUp = false;
      return false;
    }
    if (!this.#hasCaughtUp && !this.#isAsking) {
      this.#isAsking = true;
      void this.#ports.catchUp().then((hasCaughtUp) => {
        this.#isAsking = false;
        this.#hasCaughtUp = hasCaughtUp;
      });
    }
    return (
      this.#hasCaughtUp && status.awaitsTopics !== true && !this.#ports.hasEndedCertificate?.()
    );
  }
}
