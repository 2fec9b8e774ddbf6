// Collects the decisions of all parts until the host takes them.

import type { Address } from "../base/address.ts";
import type { FrozenBytes } from "../base/encoding/bytes.ts";
import type { Instant, StreamId } from "../base/ids.ts";
import type { Notice } from "../base/notice.ts";
import { sealPacket } from "./codec/packet-codec.ts";
import { DropLog } from "./drops.ts";
import type {
  DropReason,
  GossipAnswer,
  GossipDelivery,
  GossipOutput,
  MemberEvent,
} from "./protocol.ts";

type Collected = { readonly [Kind in keyof GossipOutput]: GossipOutput[Kind][number][] };

export class GossipOutbox {
  readonly #compress: boolean;
  readonly #drops = new DropLog();
  #output = emptyOutput();

  constructor(compress: boolean) {
    this.#compress = compress;
  }

  /** Ignored messages by reason. */
  get dropped(): Readonly<Partial<Record<DropReason, number>>> {
    return this.#drops.counts;
  }

  /** Sends encoded messages in one packet; returns its size on the wire. */
  packet(to: Address, parts: readonly FrozenBytes[], crc: boolean): number {
    const bytes = sealPacket(parts, { crc, compress: this.#compress });
    this.#output.packets.push({ to, bytes });
    return bytes.length;
  }

  dial(streamId: StreamId, to: Address): void {
    this.#output.dials.push({ streamId, to });
  }

  write(streamId: StreamId, bytes: FrozenBytes): void {
    this.#output.streamWrites.push({ streamId, bytes });
  }

  close(streamId: StreamId, why: string): void {
    this.#output.streamCloses.push({ streamId, why });
  }

  memberChanged(event: MemberEvent): void {
    this.#output.memberEvents.push(event);
  }

  deliver(delivery: GossipDelivery): void {
    this.#output.deliveries.push(delivery);
  }

  answer(answer: GossipAnswer): void {
    this.#output.answers.push(answer);
  }

  notice(notice: Notice): void {
    this.#output.notices.push(notice);
  }

  /** Counts an ignored message, and reports its source unless that happened recently. */
  drop(now: Instant, source: string, reason: DropReason): void {
    const notice = this.#drops.note(now, source, reason);
    if (notice !== null) this.notice(notice);
  }

  /** Everything since the last call, or null. */
  take(): GossipOutput | null {
    const output = this.#output;
    if (Object.values(output).every((decisions) => decisions.length === 0)) return null;
    this.#output = emptyOutput();
    return output;
  }

  checkBounds(): void {
    this.#drops.checkBounds();
  }
}

function emptyOutput(): Collected {
  return {
    packets: [],
    dials: [],
    streamWrites: [],
    streamCloses: [],
    memberEvents: [],
    answers: [],
    deliveries: [],
    notices: [],
  };
}
