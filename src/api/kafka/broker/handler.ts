// What the handler of an API gets and returns. It has no socket, timer or clock of its own, so it
// runs in the simulator as it does in production.

import type { Mechanism } from "../../../core/entries/access.ts";
import type { Clock } from "../../../core/ports/clock.ts";
import type { Packing } from "../../../core/ports/packing.ts";
import type { Caller } from "../../service/caller.ts";
import type { LogService } from "../../service/log-service.ts";
import type { Responses } from "../../service/memory/responses.ts";
import type { Api, RequestOf, ResponseOf } from "../protocol/schema.ts";
import type { Listener } from "./listener.ts";
import type { BatchChecks, CheckThreads } from "./records/batch-checks.ts";
import type { ConnectionReads } from "./records/connection-reads.ts";
import type { RackReads } from "./records/rack-reads.ts";
import type { TimeIndex } from "./records/time-index.ts";
import type { UnstoredBatches } from "./records/unstored-batches.ts";
import type { StatusHistory } from "./status-history.ts";

/** What all handlers of a broker share. */
export interface BrokerContext {
  readonly service: LogService;
  readonly clock: Pick<Clock, "now" | "wall">;
  readonly packing: Packing;
  /** Absent: the handler of Produce checks all batches itself. */
  readonly threads?: CheckThreads;
  readonly times: TimeIndex;
  /** Whether Metadata creates the topics that it is asked for. */
  readonly createsTopics: boolean;
  /** The session timeout in the consumer protocol, where clients have no setting for it. */
  readonly sessionMs: number;
  /** The node's directory, which tools show. */
  readonly dataDir?: string;
  /** The node's listeners, by the names of Kafka's configuration, which tools show. */
  readonly listenerConfig?: Readonly<Record<string, string>>;
  /** The users of the users file, each with its credentials by mechanism. */
  readonly users?: () => ReadonlyMap<string, Readonly<Record<string, { iterations: number }>>>;
  /** Derives the keys that verify a salted password. Absent: no password can be set. */
  readonly scramKeys?: (
    mechanism: Mechanism,
    salted: Uint8Array,
  ) => Record<"storedKey" | "serverKey", Uint8Array>;
  /** Runs `task` after a delay, unless the returned function is called first. */
  after(delayMs: number, task: () => void): () => void;
  /** 32 random bits. */
  random(): number;
}

/** One request. */
export interface KafkaCall extends BrokerContext {
  readonly version: number;
  readonly clientId: string;
  readonly clientHost: string;
  /** The name and version of the client's library; empty if it has not sent them. */
  readonly software: string;
  readonly history: StatusHistory;
  /** The unstored batches of the connection. */
  readonly unstored: UnstoredBatches;
  readonly checks: BatchChecks;
  readonly reads: ConnectionReads;
  readonly rackReads: RackReads;
  /** The caller leaves when the connection closes, which cancels its latest request to the node. */
  readonly caller: Caller;
  readonly listener: Listener;
  /** Holds the memory of the records in the response. */
  readonly responses: Responses;
}

/** Closes the connection in place of a response. Earlier responses are sent first. */
export class Disconnect {
  readonly why: string;

  constructor(why: string) {
    this.why = why;
  }
}

/** Null: the client expects no response. */
export type Reply<Of extends Api> = ResponseOf<Of> | Disconnect | null;

export interface ApiHandler<Of extends Api = Api> {
  readonly api: Of;
  /**
   * Most requests of a connection run one at a time. Consecutive pipelined ones begin in order
   * without waiting for each other, and are not cancelled when the connection closes.
   */
  readonly isPipelined: boolean;
  handle(request: RequestOf<Of>, call: KafkaCall): Reply<Of> | Promise<Reply<Of>>;
}

export type HandlerAnswer<Response> =
  Response | Disconnect | null | Promise<Response | Disconnect | null>;

/** Passes to `handle` what the client may ask, and refuses the rest. See rights.ts. */
export type Right<Request, Response> = (
  request: Request,
  call: KafkaCall,
  handle: (request: Request, call: KafkaCall) => HandlerAnswer<Response>,
) => HandlerAnswer<Response>;

export type RightOf<Of extends Api> = Right<RequestOf<Of>, ResponseOf<Of>>;

export function serve<Of extends Api>(
  api: Of,
  right: NoInfer<RightOf<Of>>,
  handle: ApiHandler<Of>["handle"],
  { isPipelined } = { isPipelined: false },
): ApiHandler {
  return { api, handle: (request, call) => right(request, call, handle), isPipelined };
}
