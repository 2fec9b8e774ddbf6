// Compares this log with those of the other members (digests.ts), and has it refused if a majority
// disagrees with it (disputes.ts).

import { earlier, type Instant, type MemberId } from "../../base/ids.ts";
import type { EntryHead } from "../../entries/entry.ts";
import type { LogOutput } from "../../log/protocol.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import { describeDispute } from "../explanations.ts";
import type { Links } from "../links/links.ts";
import type { Replica } from "../replica.ts";
import { encodeDigest } from "../wire/digest-wire.ts";
import type { PeerPayload } from "../wire/wire.ts";
import { type DigestCounts, Digests } from "./digests.ts";
import { Disputes } from "./disputes.ts";

export class LogComparison implements Duty {
  readonly #replica: Replica;
  readonly #links: Links;
  readonly #disputes: Disputes;
  readonly #digests: Digests;

  constructor({ options, replica, gate, output }: NodeContext, links: Links) {
    this.#replica = replica;
    this.#links = links;
    this.#disputes = new Disputes(replica, output, options.logSizes?.disputesMax);
    this.#digests = new Digests(replica, gate, this.#disputes, options.logSizes);
  }

  get deadline(): Instant {
    return earlier(this.#disputes.deadline, this.#digests.deadline);
  }

  get awaitsEntries(): boolean {
    return this.#digests.isWaiting;
  }

  get trouble(): string | null {
    const { pending } = this.#disputes;
    return pending === null ? null : describeDispute(pending);
  }

  get counts(): DigestCounts {
    return this.#digests.counts;
  }

  alarm(now: Instant): void {
    this.#disputes.alarm(now);
    this.#digests.alarm(now);
  }

  advance(now: Instant): void {
    // A message without a link is sent again later.
    for (const { to, message } of this.#disputes.takeMessages()) {
      const route = this.#links.routeTo(to, "control");
      if (route !== null) this.#links.send(route.link, encodeDigest(route.route, message));
    }
    const lost = this.#disputes.takeLost();
    if (lost === null) return;
    this.#replica.stepLog(now, { kind: "differs", first: lost.firstIndex, last: lost.lastIndex });
  }

  onMessage(now: Instant, from: MemberId, payload: PeerPayload): void {
    if (payload.kind === "digest") this.#digests.received(now, from, payload.message);
  }

  onLogOutput(now: Instant, { rolled, room, persisted }: LogOutput): void {
    if (rolled !== null) this.#digests.sealed(now, rolled.index);
    if (room !== null) this.#digests.roomChanged(now);
    if (persisted !== null) this.#digests.advance(now);
  }

  onControlEntry(head: EntryHead): void {
    this.#digests.committed(head);
  }

  onSnapshot(): void {
    this.#digests.reset();
    this.#disputes.reset();
  }

  checkBounds(): void {
    this.#digests.checkBounds();
    this.#disputes.checkBounds();
  }
}
