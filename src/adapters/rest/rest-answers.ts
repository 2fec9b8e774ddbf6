// Errors of the REST endpoints, as JSON. Most are faults of the log; some come from HTTP itself.

import type { IncomingMessage, ServerResponse } from "node:http";
import { GRPC, type HttpError, httpAnswerOf } from "../../api/service/fault-status.ts";
import type { Fault } from "../../core/base/faults.ts";
import { http } from "../node-http.ts";
import { hasBody } from "../sockets/http-rules.ts";

/** A refusal for which the log has no fault. `reason` is stable, as in the error of a fault. */
export class HttpRefusal {
  readonly status: number;
  readonly error: HttpError;
  readonly headers: Readonly<Record<string, string>>;
  /** For a partly appended batch: each record's partition and offset, or null if it was not appended. */
  readonly records: readonly unknown[] | undefined;

  constructor(
    status: number,
    [code, reason]: readonly [code: number, reason: string],
    message: string,
    headers: Readonly<Record<string, string>> = {},
    facts: HttpError["facts"] = {},
    records?: readonly unknown[],
  ) {
    this.status = status;
    this.error = { code, reason, message, facts };
    this.headers = headers;
    this.records = records;
  }
}

export const UNIMPLEMENTED = [12, "UNIMPLEMENTED"] as const;
export const MALFORMED = [GRPC.invalidArgument, "MALFORMED"] as const;
export const TOO_LARGE = [GRPC.invalidArgument, "RECORD_TOO_LARGE"] as const;
export const PERMISSION_DENIED = [GRPC.permissionDenied, "PERMISSION_DENIED"] as const;
export const TOO_LATE = [GRPC.deadlineExceeded, "DEADLINE_EXCEEDED"] as const;
export const CHANGED: HttpRefusal = new HttpRefusal(
  412,
  [GRPC.failedPrecondition, "PRECONDITION_FAILED"],
  "If-Match or If-None-Match does not hold",
);

/** HTTP demands a challenge with each 401. There is no standard name for a client certificate. */
const CHALLENGE = 'ClientCertificate realm="cairn"';

export function answerJson(response: ServerResponse, text: string): void {
  response.end(beginJson(response, text));
}

/** Sets the headers of a JSON answer, and returns its body. */
function beginJson(response: ServerResponse, text: string): string {
  const body = `${text}\n`;
  response.setHeader("content-type", "application/json");
  response.setHeader("content-length", Buffer.byteLength(body));
  return body;
}

export function answerError(
  request: IncomingMessage,
  response: ServerResponse,
  why: Fault | HttpRefusal,
): void {
  if (response.destroyed) return;
  const { status, error } = why instanceof HttpRefusal ? why : httpAnswerOf(why);
  const body = JSON.stringify({
    error,
    records: why instanceof HttpRefusal ? why.records : undefined,
  });
  response.statusCode = status;
  if (why instanceof HttpRefusal) {
    for (const [name, value] of Object.entries(why.headers)) response.setHeader(name, value);
  }
  if (status === 401 && !response.hasHeader("www-authenticate"))
    response.setHeader("www-authenticate", CHALLENGE);
  if (error.retryAfterMs !== undefined) {
    response.setHeader("retry-after", Math.ceil(error.retryAfterMs / 1000));
  }
  if (request.complete || !hasBody(request)) answerJson(response, body);
  else answerEarly(request, response, body);
}

/**
 * Answers while the body is still arriving, and closes the connection, so that the rest is not read
 * as the next request. Many clients read the answer only once they have sent everything.
 */
function answerEarly(request: IncomingMessage, response: ServerResponse, text: string): void {
  response.setHeader("connection", "close");
  if (request.headers.expect !== undefined) {
    // The client waits, and will not send the body.
    answerJson(response, text);
    return;
  }
  response.write(beginJson(response, text));
  request.once("close", () => response.end());
  request.resume();
}

/** A whole answer, for a request that Node.js could not parse. */
export function rawAnswerOf({ status, error }: HttpRefusal): string {
  const body = `${JSON.stringify({ error })}\n`;
  const head = [
    `HTTP/1.1 ${status} ${http.STATUS_CODES[status]}`,
    `Date: ${new Date().toUTCString()}`,
    "Connection: close",
    "Content-Type: application/json",
    `Content-Length: ${Buffer.byteLength(body)}`,
  ];
  return `${head.join("\r\n")}\r\n\r\n${body}`;
}
