// What rest-server.ts hands to an endpoint.

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Caller } from "../../api/service/caller.ts";
import type { LogService } from "../../api/service/log-service.ts";
import type { Fault } from "../../core/base/faults.ts";
import type { HttpRefusal } from "./rest-answers.ts";
import type { Exchange } from "./rest-connections.ts";
import type { Query, RestRequest } from "./rest-requests.ts";

/** A request whose route the caller may use, and whose query is valid. */
export interface RestCall extends RestRequest {
  readonly service: LogService;
  readonly caller: Caller;
  readonly query: Query;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly exchange: Exchange;
}

/** Null once the request has its answer; else the error to answer with. */
export type Outcome = Fault | HttpRefusal | null;
