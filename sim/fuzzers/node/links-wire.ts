// The connections of the solo run of links. Each end gets its events in order, as with TCP, but at
// any later time. A process listens on all addresses that begin with its name.

import { concat, type FrozenBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import type { LinkId, MemberId, NodeId } from "../../../src/core/base/ids.ts";
import type { Founding } from "../../../src/core/entries/founding.ts";
import type { Links } from "../../../src/core/node/links/links.ts";
import type { Dial, MemberAddress } from "../../../src/core/node/protocol.ts";

export interface WiredProcess {
  readonly name: NodeId;
  readonly member: MemberId;
  readonly start: number;
  /** The address in its hellos. */
  readonly address: string;
  /** Whether its certificate is for its name. */
  readonly isCertified: boolean;
  readonly links: Links;
  /** Null while its log is empty. */
  founding: Founding | null;
  lastIndex: number;
  members: MemberAddress[];
  awaited: MemberAddress[];
  hints: MemberAddress[];
}

export interface End {
  readonly process: WiredProcess;
  readonly link: LinkId;
  readonly dial: Dial;
  readonly isDialed: boolean;
  /** Null if no process listens there, or nothing gets through. */
  other: End | null;
  readonly inbox: ("opened" | "closed" | FrozenBytes)[];
  /** Whether a message was accepted here. */
  hasCarried: boolean;
}

export class LinksWire {
  /** The ends that their process has not closed, or seen closed. */
  ends: End[] = [];
  /** Until the run takes them. */
  readonly dials: string[] = [];
  readonly #halfOpen: End[] = [];
  #lastLink = 1;

  endOf(process: WiredProcess, link: LinkId | undefined): End | undefined {
    return this.ends.find((end) => end.process === process && end.link === link);
  }

  /** Performs the output of a process. Of two processes with one name, the first one listens. */
  flush(process: WiredProcess, running: readonly WiredProcess[]): void {
    const { dials = [], sends = [], closes = [] } = process.links.takeOutput() ?? {};
    for (const dial of dials) {
      this.dials.push(`${process.start} to ${dial.peer} at ${dial.address} for ${dial.lane}`);
      const listener = running.find(({ name }) => dial.address.startsWith(name));
      const end = this.#add(process, dial.link, dial, null);
      this.#lastLink += 2;
      if (listener === undefined) end.inbox[0] = "closed";
      else end.other = this.#add(listener, this.#lastLink as LinkId, dial, end);
    }
    for (const { link, parts } of sends) {
      this.endOf(process, link)?.other?.inbox.push(freeze(concat(parts)));
    }
    for (const { link } of closes) this.close(this.endOf(process, link));
  }

  close(end: End | undefined): void {
    this.ends = this.ends.filter((each) => each !== end);
    end?.other?.inbox.push("closed");
  }

  /** Nothing gets through a connection that is being opened, not even its close. */
  silence(end: End | undefined): void {
    if (end?.other == null || end.isDialed || end.inbox[0] !== "opened") return;
    end.inbox.length = 1;
    [end.other.other, end.other] = [null, null];
  }

  /** A process ends. If its host fails, its peers learn that only when the network heals. */
  remove(process: WiredProcess, hasHostFailed: boolean): void {
    const own = this.ends.filter((end) => end.process === process);
    this.ends = this.ends.filter((end) => end.process !== process);
    this.#halfOpen.push(...own);
    if (!hasHostFailed) this.heal();
  }

  heal(): void {
    for (const end of this.#halfOpen.splice(0)) this.close(end);
  }

  #add(process: WiredProcess, link: LinkId, dial: Dial, other: End | null): End {
    const isDialed = other === null;
    const end: End = { process, link, dial, isDialed, other, inbox: ["opened"], hasCarried: false };
    this.ends.push(end);
    return end;
  }
}
