import { ProposalGate } from "../../../src/core/node/gate.ts";

interface Fake {
  readonly raft: object | null;
  readonly state?: object;
  readonly log?: object;
  propose(...args: never[]): unknown;
}

/** The real gate before a fake replica, which has no events and takes a proposal unless it says false. */
export function gateOf(fake: Fake): ProposalGate {
  return new ProposalGate({
    get raft() {
      return fake.raft;
    },
    get state() {
      return fake.state ?? {};
    },
    get log() {
      return fake.log ?? {};
    },
    settleEvents: () => undefined,
    propose: (...args: never[]) => fake.propose(...args) !== false,
  } as never);
}
