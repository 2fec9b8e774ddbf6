// The gRPC status of a fault, with google.rpc details and the leader in trailers.
// src/api/service/fault-status.ts decides what each fault looks like.

import { Metadata, type ServerInterceptingCallInterface, type StatusObject } from "@grpc/grpc-js";
import type { FailureDetails } from "../../api/proto/generated/messages.ts";
import {
  rpcStatus,
  STATUS_DETAILS_TRAILER,
  type StatusDetail,
} from "../../api/proto/rpc-status.ts";
import { ERROR_DOMAIN, type FaultStatus, GRPC, statusOf } from "../../api/service/fault-status.ts";
import { type Fault, isFault } from "../../core/base/faults.ts";

/** The leader's address, in answers of followers that refuse a call. */
export const LEADER_TRAILER = "cairn-leader";

/** The id of a call, from the client, and in the answers to refused calls. */
export const REQUEST_ID = "x-request-id";

const TEXT_BYTES_MAX = 1000;

/** Not an Error, because the stack of an expected failure is useless. */
export function grpcStatusOf(fault: Fault, requestId: string | null = null): StatusObject {
  const answer = statusOf(fault);
  const { code } = answer;
  const message = shorten(answer.message);
  const metadata = new Metadata();
  const details = rpcStatus.encode({ code, message, details: detailsOf(answer) });
  metadata.set(STATUS_DETAILS_TRAILER, details);
  if (requestId !== null) metadata.set(REQUEST_ID, requestId);
  const { leaderAddress } = answer;
  if (leaderAddress !== null && isHeaderText(leaderAddress)) {
    metadata.set(LEADER_TRAILER, leaderAddress);
  }
  return { code, details: message, metadata };
}

/** Describes a fault with the same facts for one partition in a call for many. */
export function failureOf(fault: Fault): FailureDetails {
  const { reason, message, facts, retryAfterMs } = statusOf(fault);
  return { reason, message, facts, retryAfterMs: Math.ceil(retryAfterMs ?? 0) };
}

/** A status whose metadata may be missing. */
export type SentStatus = Parameters<ServerInterceptingCallInterface["sendStatus"]>[0];

/** gRPC for these languages reports any number. For all others 404 becomes UNKNOWN. */
const REPORTS_ANY_CODE = /\b(?:grpc-go|grpc-node-js|grpc-dotnet|dart-grpc)\//;

/**
 * The status for a client of cairn.v1. An offset that is not in the log has the code 404, on which
 * programs rely, or OUT_OF_RANGE where a program would not see the 404.
 */
export function statusForClient(status: SentStatus, path: string, client: Metadata): SentStatus {
  const isOurs = Number(status.code) === GRPC.offsetOutOfRange && path.startsWith("/cairn.v1.");
  if (!isOurs || REPORTS_ANY_CODE.test(String(client.get("user-agent")))) return status;
  const code = GRPC.outOfRange;
  const metadata = status.metadata?.clone() ?? new Metadata();
  const [bytes] = metadata.get(STATUS_DETAILS_TRAILER);
  const details = rpcStatus.decode(Buffer.from(bytes ?? ""));
  // Libraries refuse details whose code differs from the call's.
  if (!isFault(details)) {
    metadata.set(STATUS_DETAILS_TRAILER, rpcStatus.encode({ ...details, code }));
  }
  return { ...status, code, metadata };
}

function detailsOf(answer: FaultStatus): StatusDetail[] {
  const { reason, facts, retryAfterMs, localized } = answer;
  const details: StatusDetail[] = [];
  // It must be first: some clients of log.v1 show the first detail to the user.
  if (localized !== null) {
    details.push({ kind: "localized-message", locale: "en-US", message: shorten(localized) });
  }
  const shortFacts = Object.entries(facts).map(([name, text]) => [name, shorten(text)]);
  const metadata = Object.fromEntries(shortFacts);
  details.push({ kind: "error-info", reason, domain: ERROR_DOMAIN, metadata });
  if (retryAfterMs !== null) details.push({ kind: "retry-info", retryDelayMs: retryAfterMs });
  return details;
}

/** Truncates an error text. It may quote a name of any length, and most clients refuse trailers above 8 KiB. */
function shorten(text: string): string {
  if (Buffer.byteLength(text) <= TEXT_BYTES_MAX) return text;
  return `${Buffer.from(text).toString("utf8", 0, TEXT_BYTES_MAX)}...`;
}

function isHeaderText(text: string): boolean {
  return /^[\x21-\x7e]+$/.test(text);
}
