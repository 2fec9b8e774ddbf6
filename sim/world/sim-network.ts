// The network between the nodes of a run, as src/core/ports/network.ts describes it. Its links delay,
// lose, drop, repeat and reorder frames. sim/world/sim-path.ts has the random faults of each path.
// The first frame of each direction, the hello, is part of connecting: it is never lost by chance,
// and if the path is cut, the connection fails.

import { assert } from "../../src/core/base/assert.ts";
import { type FrozenBytes, freeze } from "../../src/core/base/encoding/bytes.ts";
import { concatInSlab } from "../../src/core/base/encoding/slab.ts";
import type { LinkId, NodeId } from "../../src/core/base/ids.ts";
import type { Prng } from "../../src/core/base/prng.ts";
import type { Lane, Network, NetworkInbox } from "../../src/core/ports/network.ts";
import type { NetworkProfile } from "../plan/plan.ts";
import type { CrashKind } from "./disk-view.ts";
import { FrameRules, type FrameVerdict } from "./frame-rules.ts";
import { type CarryAgain, OldAnswers } from "./old-answers.ts";
import { type InTransit, Path } from "./sim-path.ts";
import type { Timeline } from "./timeline.ts";

/**
 * Called for every frame as it leaves, before the network decides its fate. May return the decoded
 * message.
 */
export type FrameWitness = (from: NodeId, to: NodeId, lane: Lane, frame: FrozenBytes) => unknown;

/** Called for every frame that a node takes into its mailbox, with the decoded message. */
export type FrameTaken = (by: NodeId, from: NodeId, message: unknown) => void;

/** Called for a frame that a full path has dropped. */
export type FrameEvicted = (from: NodeId, to: NodeId) => void;

const CONNECT_TIMEOUT_MICROS = 400_000;
/** A frame that a full mailbox refused is offered again after about one turn. */
const OFFER_AGAIN_MICROS = 200;

/** Facts about the program whose frames the network carries. */
export interface FrameForms {
  /** The kind of a frame, as the rules of a plan name it. */
  kindOf(frame: FrozenBytes): string;
  /** The name in the certificate of a server. */
  identityOf(name: NodeId): string;
}

const PLAIN_FRAMES: FrameForms = { kindOf: () => "any", identityOf: (name) => name };

/** A frame in transit with its decoded message, which is null once the frame is corrupt. */
interface Packet {
  readonly frame: FrozenBytes;
  readonly message: unknown;
  /** The network has made it, so it takes no room in the sender's buffer. */
  readonly isCopy?: true;
}

/** One end of a link. Frames that are sent here arrive at `other`. */
class LinkEnd {
  readonly owner: SimEndpoint;
  readonly id: LinkId;
  readonly lane: Lane;
  /** From the owner to the other end. */
  readonly path: Path;
  other: LinkEnd | null = null;
  isOpen = true;
  hasSpoken = false;
  /** Frames sent from here that the other end has not taken yet. */
  inFlight = 0;
  /** Nothing arrives before the link is open on the other side, nor before the hello. */
  earliestArrival = 0;
  /** No later frame arrives before this instant, unless it is reordered. */
  lastArrival = 0;
  /** Frames that a full path may drop, oldest first. Only kept for paths with a limit. */
  readonly transit: InTransit[] = [];
  /** Frames for the owner that its mailbox had no room for. */
  refused: Packet[] = [];

  constructor(owner: SimEndpoint, id: LinkId, lane: Lane, path: Path) {
    this.owner = owner;
    this.id = id;
    this.lane = lane;
    this.path = path;
  }
}

export class SimNetwork {
  readonly timeline: Timeline;
  profile: NetworkProfile;
  readonly #witness: FrameWitness;
  taken: FrameTaken = () => undefined;
  evicted: FrameEvicted = () => undefined;
  /** A full or closed link has not taken a frame. */
  refused: (from: NodeId, frame: FrozenBytes) => void = () => undefined;
  readonly rules: FrameRules;
  readonly forms: FrameForms;
  readonly #prng: Prng;
  readonly #paths = new Map<string, Path>();
  readonly #endpoints = new Map<NodeId, SimEndpoint>();
  readonly #oldAnswers: OldAnswers;
  readonly #corrupter: FrameCorrupter;
  readonly #addresses = new Map<string, readonly { readonly by: NodeId }[]>();
  readonly #mutes = new Map<NodeId, number>();
  readonly #unanswered = new Map<NodeId, number>();
  #storm = { dropPerMille: 0, delayTimes: 1 };

  constructor(
    timeline: Timeline,
    profile: NetworkProfile,
    prng: Prng,
    witness: FrameWitness,
    forms = PLAIN_FRAMES,
  ) {
    this.timeline = timeline;
    this.forms = forms;
    this.rules = new FrameRules(forms.kindOf);
    this.profile = profile;
    this.#witness = witness;
    this.#prng = prng;
    this.#oldAnswers = new OldAnswers(prng.fork("old answers"));
    this.#corrupter = new FrameCorrupter(prng.fork("corruption"));
  }

  /**
   * Connects a node that starts. Its former life must have been unplugged. Its certificate is that
   * of `member`.
   */
  plug(name: NodeId, member = name): SimEndpoint {
    assert(!this.#endpoints.has(name), "one life at a time", name);
    const endpoint = new SimEndpoint(this, name, member);
    this.#endpoints.set(name, endpoint);
    return endpoint;
  }

  /** The node is gone. Its peers notice soon, or after a long silence if its power was lost. */
  unplug(name: NodeId, kind: CrashKind): void {
    const endpoint = this.#endpoints.get(name);
    if (endpoint === undefined) return;
    this.#endpoints.delete(name);
    endpoint.vanish(kind === "power");
  }

  at(name: NodeId): SimEndpoint | null {
    return this.#endpoints.get(name) ?? null;
  }

  /** Until the returned function is called, the address leads to `by`. */
  reuse(address: string, by: NodeId): () => void {
    const use = { by };
    this.#addresses.set(address, [...(this.#addresses.get(address) ?? []), use]);
    // Uses may overlap and end in any order.
    return () => {
      const others = this.#addresses.get(address)?.filter((each) => each !== use) ?? [];
      this.#addresses.set(address, others);
    };
  }

  /** The node at this address; null if the peer is where it should be. */
  locate(address: string): NodeId | null {
    return this.#addresses.get(address)?.at(-1)?.by ?? null;
  }

  /** No frames pass from `from` to `to` until `uncut` was called as often as `cut`. */
  cut(from: NodeId, to: NodeId): void {
    this.path(from, to).cuts++;
  }

  uncut(from: NodeId, to: NodeId): void {
    this.path(from, to).cuts--;
  }

  /** Holds frames from `from` to `to` until `unclog` was called as often as `clog`. */
  clog(from: NodeId, to: NodeId): void {
    this.path(from, to).clogs++;
  }

  unclog(from: NodeId, to: NodeId): void {
    this.path(from, to).unclog();
  }

  /** Drops the hellos of `name` until the counts of 1 and -1 are equal. */
  mute(name: NodeId, by: 1 | -1): void {
    this.#mutes.set(name, (this.#mutes.get(name) ?? 0) + by);
  }

  isMute(name: NodeId): boolean {
    return (this.#mutes.get(name) ?? 0) > 0;
  }

  /** Leaves dials by or to `name` unanswered until the counts of 1 and -1 are equal. */
  leaveUnanswered(name: NodeId, by: 1 | -1): void {
    this.#unanswered.set(name, (this.#unanswered.get(name) ?? 0) + by);
  }

  isAnswered(dialer: NodeId, peer: NodeId): boolean {
    return [dialer, peer].every((name) => (this.#unanswered.get(name) ?? 0) === 0);
  }

  /** How many frames are corrupted from now on. */
  setCorruption(flipPerMille: number): void {
    this.#corrupter.perMille = flipPerMille;
  }

  /** A frame leaves. */
  sent(from: NodeId, to: NodeId, lane: Lane, frame: FrozenBytes): Packet {
    return { frame, message: this.#witness(from, to, lane, frame) ?? null };
  }

  /** The frame as it arrives. */
  delivered(packet: Packet): Packet {
    const frame = this.#corrupter.passed(packet.frame);
    return frame === packet.frame ? packet : { frame, message: null };
  }

  get storm(): { readonly dropPerMille: number; readonly delayTimes: number } {
    return this.#storm;
  }

  /** Makes all paths worse until the next call; (0, 1) ends it. */
  setStorm(dropPerMille: number, delayTimes: number): void {
    this.#storm = { dropPerMille, delayTimes };
    for (const path of this.#paths.values()) this.#expose(path);
  }

  /** From now on frames are only delayed. */
  calm(): void {
    this.profile = {
      ...this.profile,
      dropPerMille: 0,
      duplicatePerMille: 0,
      reorderPerMille: 0,
      transitFramesMax: 0,
    };
  }

  /** A frame passes. An old reply may follow it, if the profile has duplicates. */
  passed(from: NodeId, to: NodeId, frame: FrozenBytes, carryAgain: CarryAgain): void {
    if (this.profile.duplicatePerMille > 0) this.#oldAnswers.passed(from, to, frame, carryAgain);
  }

  path(from: NodeId, to: NodeId): Path {
    const name = `${from}>${to}`;
    let path = this.#paths.get(name);
    if (path === undefined) {
      path = new Path(this, this.#prng.fork(name));
      this.#expose(path);
      this.#paths.set(name, path);
    }
    return path;
  }

  #expose(path: Path): void {
    path.stormDropPerMille = this.#storm.dropPerMille;
    path.stormDelayTimes = this.#storm.delayTimes;
  }
}

/** The network as one life of a node sees it. */
export class SimEndpoint implements Network {
  readonly name: NodeId;
  readonly member: NodeId;
  readonly #network: SimNetwork;
  readonly #ends = new Map<LinkId, LinkEnd>();
  /** Who dialed each accepted link. It outlasts the link, whose frames may wait in the mailbox. */
  readonly #dialers = new Map<LinkId, NodeId>();
  #inbox: NetworkInbox | null = null;
  #isPaused = false;

  constructor(network: SimNetwork, name: NodeId, member: NodeId) {
    this.#network = network;
    this.name = name;
    this.member = member;
  }

  attach(inbox: NetworkInbox): void {
    this.#inbox = inbox;
  }

  dial(link: LinkId, wanted: NodeId, address: string, lane: Lane): void {
    const peer = this.#network.locate(address) ?? wanted;
    const end = this.#addEnd(link, peer, lane);
    if (!this.#network.isAnswered(this.name, peer)) return;
    if (end.path.cuts > 0) this.#notifyClosed(end, CONNECT_TIMEOUT_MICROS, "timed out");
    else this.#network.timeline.after(end.path.drawDelay(), () => this.#knock(end, peer));
  }

  send(link: LinkId, parts: readonly Uint8Array[]): boolean {
    const end = this.#ends.get(link);
    // Copies the parts into one frame, because the caller may reuse them.
    const frame = freeze(parts.length === 1 ? (parts[0] as Uint8Array) : concatInSlab(parts));
    const { linkFramesMax } = this.#network.profile;
    if (end === undefined || !end.isOpen || end.other === null || end.inFlight >= linkFramesMax) {
      this.#network.refused(this.name, frame);
      return false;
    }
    const packet = this.#network.sent(this.name, end.other.owner.name, end.lane, frame);
    if (end.hasSpoken) this.#transmit(end, end.other, packet);
    else this.#transmitHello(end, end.other, packet);
    return true;
  }

  close(link: LinkId, why: string): void {
    const end = this.#ends.get(link);
    if (end === undefined) return;
    this.#ends.delete(link);
    end.isOpen = false;
    if (end.other !== null) end.other.owner.hearClosedBy(end, why);
  }

  /** The node that dialed this link; null if it was dialed from here. */
  dialerOf(link: LinkId): NodeId | null {
    return this.#dialers.get(link) ?? null;
  }

  /** The other end is closed. The owner learns of it after everything that was sent before. */
  hearClosedBy(end: LinkEnd, why: string): void {
    if (end.other === null) return;
    const { timeline } = this.#network;
    const arrival = Math.max(end.lastArrival, timeline.now + end.path.drawDelay());
    const delay = end.path.cuts > 0 ? CONNECT_TIMEOUT_MICROS : arrival - timeline.now;
    this.#notifyClosed(end.other, delay, why);
  }

  /** The node is gone: all its links end, and nothing reaches it any more. */
  vanish(isSilent: boolean): void {
    const ends = [...this.#ends.values()];
    this.#ends.clear();
    this.#inbox = null;
    for (const end of ends) {
      end.isOpen = false;
      const { other } = end;
      if (other === null) continue;
      if (isSilent) other.owner.#notifyClosed(other, end.path.drawSilence(), "timed out");
      else other.owner.hearClosedBy(end, "reset by peer");
    }
  }

  /** Ends all links here. The other ends learn of it when the returned function is called. */
  halfClose(why: string): () => void {
    const ends = [...this.#ends.values()];
    for (const end of ends) this.#notifyClosed(end, 0, why);
    return () => {
      for (const { other } of ends) if (other !== null) other.owner.#notifyClosed(other, 0, why);
    };
  }

  /** Frames sent from here and not taken yet, and frames for this node that its mailbox refused. */
  get frames(): { readonly sent: number; readonly refused: number } {
    const ends = [...this.#ends.values()];
    return {
      sent: ends.reduce((sum, { inFlight }) => sum + inFlight, 0),
      refused: ends.reduce((sum, { refused }) => sum + refused.length, 0),
    };
  }

  /** The process stops reading. Its sockets fill up. */
  pause(): void {
    this.#isPaused = true;
  }

  /** The process reads what its sockets hold, as far as its mailbox has room. */
  resume(): void {
    this.#isPaused = false;
    for (const end of [...this.#ends.values()]) if (end.refused.length > 0) this.#offerRefused(end);
  }

  /** The dial has reached the address of `peer`. */
  #knock(end: LinkEnd, peer: NodeId): void {
    if (!end.isOpen) return;
    const acceptor = this.#network.at(peer);
    const back = this.#network.path(peer, this.name);
    if (back.cuts > 0) this.#notifyClosed(end, CONNECT_TIMEOUT_MICROS, "timed out");
    else if (acceptor === null) this.#notifyClosed(end, back.drawDelay(), "refused");
    else this.#open(end, acceptor.#accept(end), back.drawDelay());
  }

  #open(end: LinkEnd, accepted: LinkEnd, delay: number): void {
    accepted.earliestArrival = this.#network.timeline.now + delay;
    this.#network.timeline.after(delay, () => {
      if (end.isOpen)
        this.#listening().linkOpened(end.id, true, [
          this.#network.forms.identityOf(accepted.owner.member),
        ]);
    });
  }

  #accept(dialed: LinkEnd): LinkEnd {
    const inbox = this.#listening();
    const accepted = this.#addEnd(inbox.nextLinkId(), dialed.owner.name, dialed.lane);
    accepted.other = dialed;
    dialed.other = accepted;
    this.#dialers.set(accepted.id, dialed.owner.name);
    inbox.linkOpened(accepted.id, false, [this.#network.forms.identityOf(dialed.owner.member)]);
    return accepted;
  }

  #transmitHello(end: LinkEnd, to: LinkEnd, packet: Packet): void {
    end.hasSpoken = true;
    if (this.#network.isMute(this.name)) return;
    const verdict = this.#ruling(to, packet.frame);
    if (verdict?.kind === "drop") return;
    if (end.path.cuts === 0) {
      const delay = delayOf(verdict) ?? end.path.drawDelay();
      end.earliestArrival = this.#deliver(end, to, packet, delay);
      return;
    }
    this.#notifyClosed(end, CONNECT_TIMEOUT_MICROS, "timed out");
    to.owner.#notifyClosed(to, CONNECT_TIMEOUT_MICROS, "timed out");
  }

  #transmit(end: LinkEnd, to: LinkEnd, packet: Packet): void {
    const { path } = end;
    if (path.cuts > 0) return;
    const verdict = this.#ruling(to, packet.frame);
    if (verdict !== null) {
      if (verdict.kind !== "drop")
        this.#deliver(end, to, packet, delayOf(verdict) ?? path.drawDelay());
      return;
    }
    this.#network.passed(this.name, to.owner.name, packet.frame, () => {
      if (end.isOpen && path.cuts === 0) this.#carry(end, to, packet, path.drawDelay());
    });
    if (path.drawsDrop()) return;
    const overtakes = path.drawsReorder();
    const delivered = this.#network.delivered(packet);
    const notBefore = overtakes ? 0 : end.lastArrival;
    const arrival = this.#carry(end, to, delivered, path.drawDelay(), notBefore);
    if (!overtakes) end.lastArrival = arrival;
    const copyDelay = path.drawCopyDelay();
    if (copyDelay !== null) this.#carry(end, to, { ...packet, isCopy: true }, copyDelay);
  }

  /** The only place where rules decide about frames. */
  #ruling(to: LinkEnd, frame: FrozenBytes): FrameVerdict | null {
    const { rules, timeline } = this.#network;
    return rules.decide(timeline.now, this.name, to.owner.name, frame);
  }

  /** Sends a frame to the other end, unless the path drops it. Returns when it arrives. */
  #carry(end: LinkEnd, to: LinkEnd, packet: Packet, delay: number, notBefore = 0): number {
    if (!end.path.isBounded) return this.#deliver(end, to, packet, delay, notBefore);
    const entering: InTransit = { isEvicted: false };
    const evicted = end.path.overflow(end.transit, entering);
    if (evicted !== null) {
      evicted.isEvicted = true;
      this.#network.evicted(this.name, to.owner.name);
      if (evicted === entering) return end.lastArrival;
      end.transit.splice(end.transit.indexOf(evicted), 1);
    }
    end.transit.push(entering);
    return this.#deliver(end, to, packet, delay, notBefore, entering);
  }

  /** Delivers a frame, but not before `notBefore`, and not if it was dropped. */
  #deliver(
    end: LinkEnd,
    to: LinkEnd,
    packet: Packet,
    delay: number,
    notBefore = 0,
    transit: InTransit | null = null,
  ): number {
    const { timeline } = this.#network;
    const arrival = Math.max(timeline.now + delay, end.earliestArrival, notBefore);
    const room = packet.isCopy ? 0 : 1;
    end.inFlight += room;
    const arrive = () => {
      end.inFlight -= room;
      if (transit?.isEvicted === true) return;
      if (transit !== null) end.transit.splice(end.transit.indexOf(transit), 1);
      if (to.isOpen) to.owner.#take(to, packet);
    };
    timeline.at(arrival, () => end.path.pass(arrive));
    return arrival;
  }

  /** Offers a frame to the node, after those that it had refused. */
  #take(end: LinkEnd, packet: Packet): void {
    if (end.refused.length === 0 && this.#offers(end, packet)) return;
    if (end.refused.length >= this.#network.profile.linkFramesMax) return;
    end.refused.push(packet);
    if (end.refused.length === 1) this.#offerAgain(end);
  }

  #offers(end: LinkEnd, { frame, message }: Packet): boolean {
    if (this.#isPaused || !this.#listening().linkFrame(end.id, frame)) return false;
    if (end.other !== null) this.#network.taken(this.name, end.other.owner.name, message);
    return true;
  }

  #offerAgain(end: LinkEnd): void {
    this.#network.timeline.after(OFFER_AGAIN_MICROS, () => {
      if (end.isOpen && !this.#isPaused) this.#offerRefused(end);
    });
  }

  #offerRefused(end: LinkEnd): void {
    while (end.refused.length > 0) {
      if (!this.#offers(end, end.refused[0] as Packet)) break;
      end.refused.shift();
    }
    if (end.refused.length > 0) this.#offerAgain(end);
  }

  #notifyClosed(end: LinkEnd, delay: number, why: string): void {
    this.#network.timeline.after(delay, () => {
      if (!end.isOpen) return;
      end.isOpen = false;
      this.#ends.delete(end.id);
      this.#listening().linkClosed(end.id, why);
    });
  }

  #addEnd(link: LinkId, peer: NodeId, lane: Lane): LinkEnd {
    assert(!this.#ends.has(link), "a link id is used once", link);
    const end = new LinkEnd(this, link, lane, this.#network.path(this.name, peer));
    this.#ends.set(link, end);
    return end;
  }

  #listening(): NetworkInbox {
    assert(this.#inbox !== null, "attach an inbox before frames arrive", this.name);
    return this.#inbox;
  }
}

/** The delay that a rule sets, in microseconds; null if it is random. */
function delayOf(verdict: FrameVerdict | null): number | null {
  return verdict?.kind === "deliver-after" ? verdict.micros : null;
}

const FLIPS_MAX = 3;
const HEAD_BYTES = 32;

/**
 * Flips bits of frames in transit, half of the time in the first bytes, which hold the type of the
 * frame. Nodes must detect every such change by its checksum.
 */
class FrameCorrupter {
  readonly #prng: Prng;
  perMille = 0;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  /** The frame itself, or a changed copy. */
  passed(frame: FrozenBytes): FrozenBytes {
    const prng = this.#prng;
    if (this.perMille === 0 || frame.length === 0 || !prng.chance(this.perMille, 1000))
      return frame;
    const changed = new Uint8Array(frame);
    const flipped = new Set<number>();
    for (let left = prng.between(1, FLIPS_MAX); left > 0; left--) {
      const among = prng.chance(1, 2) ? Math.min(HEAD_BYTES, frame.length) : frame.length;
      const bit = prng.below(8 * among);
      // A bit that flips twice would not change.
      if (flipped.has(bit)) continue;
      flipped.add(bit);
      const at = bit >> 3;
      changed[at] = (changed[at] as number) ^ (1 << (bit & 7));
    }
    return freeze(changed);
  }
}
