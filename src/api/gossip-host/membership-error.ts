// The errors of the membership API: their codes and messages.

import { META_BYTES_MAX } from "../../core/gossip/messages.ts";
import type { GossipAnswer } from "../../core/gossip/protocol.ts";

export type MembershipErrorCode =
  | "bad-options"
  | "unreachable"
  | "unknown-member"
  | "tags-too-large"
  | "too-large"
  | "unknown-query"
  | "left"
  | "stopped"
  | "overloaded";

/** Rejects a call of the membership API; `code` is stable. */
export class MembershipError extends Error {
  override readonly name = "MembershipError";
  readonly code: MembershipErrorCode;

  constructor(code: MembershipErrorCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** Turns a refused request into an error. */
export function whyRefused(answer: GossipAnswer): MembershipError {
  const why = answer.kind === "refused" ? answer.why : "overloaded";
  switch (why) {
    case "leaving":
    case "left":
      return new MembershipError("left", "this member has left: create a new one to join again");
    case "unknown-member":
      return new MembershipError(why, "there is no member with this name");
    case "tags-too-large":
      return new MembershipError(why, `tags take more than ${META_BYTES_MAX} bytes`);
    case "too-large":
      return new MembershipError(why, "name, payload and filters are too long: shorten them");
    case "unknown-query":
      return new MembershipError(why, "the query has ended or was answered already");
    case "overloaded":
      return new MembershipError(why, "too many requests are waiting: try again in a moment");
  }
}
