// Checks the passwords of Kafka clients, by SASL. The adapter is src/adapters/kafka/sasl.ts.

import type { Login } from "../../service/caller.ts";

export interface Passwords {
  readonly mechanisms: readonly string[];
  /** False if this member may lack a user, and cannot catch up now. */
  isCurrent(): Promise<boolean>;
  /** Begins one client's authentication with one of the mechanisms. */
  begin(mechanism: string, host: string): SaslExchange;
}

/** Takes the client's next token. It is called again only after a challenge. */
export type SaslExchange = (token: Uint8Array) => Promise<SaslStep>;

export type SaslStep =
  | { readonly kind: "challenge"; readonly token: Uint8Array }
  | { readonly kind: "accepted"; readonly token: Uint8Array; readonly login: Login }
  /** The password was not checked; or with `isBehind`, only against users that may be out of date. */
  | { readonly kind: "busy"; readonly isBehind?: true }
  /** `why` is for the operator, not for the client. */
  | { readonly kind: "refused"; readonly user: string | null; readonly why: string };

/** How the reason for closing a connection begins after a refused login. */
export const LOGIN_FAILED = "authentication failed";
