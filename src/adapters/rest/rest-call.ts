// What rest-server.ts hands to an endpoint.

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Caller } from "../../api/service/caller.ts";
import type { LogService } from "../../api/service/log-service.ts";
import type { Fault } from "../../core/base/faults.ts";
import type { HttpRefusal } from "./rest-answers.ts";
import type { RestExchange } from "./rest-connections.ts";
import type { RestQuery, RestRequest } from "./rest-requests.ts";

/** A request whose route the caller may use, and whose query is valid. */
export interface RestCall extends RestRequest {
  readonly service: LogService;
  readonly caller: Caller;
  readonly query: RestQuery;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly exchange: RestExchange;
}

/** Null once the request has its answer; else the error to answer with. */
export type RestOutcome = Fault | HttpRefusal | null;
