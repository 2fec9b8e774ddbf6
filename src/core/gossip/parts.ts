// Creates the parts of a gossip machine that use each other. The constructor of each part names the
// ones that it needs.

import type { Instant } from "../base/ids.ts";
import type { BasicParts } from "./basic-parts.ts";
import { Coordinates } from "./coordinates.ts";
import { LocalMember } from "./local-member.ts";
import { Messaging } from "./messaging/messaging.ts";
import { GossipOutbox } from "./outbox.ts";
import type { GossipOptions } from "./protocol.ts";
import { SerfMembers } from "./serf-members.ts";
import { Awareness } from "./swim/awareness.ts";
import { Disseminator } from "./swim/disseminator.ts";
import { Prober, Sequence } from "./swim/prober.ts";
import { Roster } from "./swim/roster.ts";
import { Rumors } from "./swim/rumors.ts";
import { SwimMembers } from "./swim/swim-members.ts";

export interface GossipParts extends BasicParts {
  readonly sequence: Sequence;
  readonly messaging: Messaging;
  readonly serf: SerfMembers;
  readonly swim: SwimMembers;
  readonly disseminator: Disseminator;
  readonly prober: Prober;
}

/** The parts that another one needs. */
export type Uses<Name extends keyof GossipParts> = Pick<GossipParts, Name>;

export function createParts(options: GossipOptions, now: Instant): GossipParts {
  const { profile, prng } = options;
  const self = new LocalMember(options);
  const roster = new Roster(options.membersMax, profile.gossipToTheDead, prng);
  const basic = {
    options,
    profile,
    self,
    roster,
    rumors: new Rumors(options.rumorsMax, profile.retransmitMult, roster),
    outbox: new GossipOutbox(options.compress),
    awareness: new Awareness(profile.awarenessMax),
    sequence: new Sequence(),
    coordinates: new Coordinates(options.coordinates, self, roster, prng),
  };
  const messaging = new Messaging(basic);
  const serf = new SerfMembers({ ...basic, messaging });
  const swim = new SwimMembers({ ...basic, serf });
  const disseminator = new Disseminator(basic, now);
  const parts = { ...basic, messaging, serf, swim, disseminator };
  return { ...parts, prober: new Prober(parts, now) };
}
