// The parts of a gossip machine that use no other part. Those that do are created in parts.ts.

import type { Coordinates } from "./coordinates.ts";
import type { LocalMember } from "./local-member.ts";
import type { GossipOutbox } from "./outbox.ts";
import type { GossipOptions, GossipProfile } from "./protocol.ts";
import type { Awareness } from "./swim/awareness.ts";
import type { Roster } from "./swim/roster.ts";
import type { Rumors } from "./swim/rumors.ts";

export interface BasicParts {
  readonly options: GossipOptions;
  readonly profile: GossipProfile;
  readonly self: LocalMember;
  readonly roster: Roster;
  readonly rumors: Rumors;
  readonly outbox: GossipOutbox;
  readonly awareness: Awareness;
  readonly coordinates: Coordinates;
}

/** The basic parts that another one needs. */
export type UsesBasic<Name extends keyof BasicParts> = Pick<BasicParts, Name>;
