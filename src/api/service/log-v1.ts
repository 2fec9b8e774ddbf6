// The appends and the list of servers of the book's API, log.v1. Its reads are in reads/record-reads.ts.

import type { Fault } from "../../core/base/faults.ts";
import type { Offset } from "../../core/base/ids.ts";
import type { MemberInfo } from "../../core/ports/client-requests.ts";
import { type Access, DESCRIBE, PRODUCE } from "./access.ts";
import { RequestContext } from "./appends/append-path.ts";
import type { AppendLimits, AppendRequests } from "./appends/append-requests.ts";
import { NO_CONDITIONS } from "./appends/batch-admission.ts";
import type { GatheredRecords } from "./appends/gathered-records.ts";
import type { MessageLimits } from "./appends/message-limits.ts";
import {
  openProduceStream,
  type ProduceSink,
  type ProduceStream,
} from "./appends/produce-stream.ts";
import type { Caller } from "./caller.ts";
import type { Appended, Respond } from "./in-flight.ts";
import type { NodeRequests } from "./node-requests.ts";

export type Servers = { readonly kind: "servers"; readonly servers: readonly MemberInfo[] };

export interface LogV1Parts {
  readonly options: AppendLimits;
  readonly node: NodeRequests;
  readonly access: Access;
  readonly limits: MessageLimits;
  readonly gathered: GatheredRecords;
  readonly appends: AppendRequests;
}

export class LogV1 {
  readonly #parts: LogV1Parts;

  constructor(parts: LogV1Parts) {
    this.#parts = parts;
  }

  /** Appends one record, without a producer. `value` must not change until the answer. */
  produce(caller: Caller, value: Uint8Array): Promise<Appended | Fault> {
    const fault = this.#parts.access.refusal(caller, PRODUCE);
    if (fault !== null) return Promise.resolve(fault);
    const { promise, resolve } = Promise.withResolvers<Appended | Fault>();
    this.#append(caller, value, resolve);
    return promise;
  }

  /** Opens a stream of single records, or returns a fault if the client may not append. */
  produceStream(
    caller: Caller,
    sink: ProduceSink<Offset>,
  ): ProduceStream<Uint8Array, Offset> | Fault {
    const { access, options } = this.#parts;
    const append = (value: Uint8Array, respond: Respond): void => {
      // The policy may change while the stream is open.
      const fault = access.refusal(caller, PRODUCE);
      if (fault === null) this.#append(null, value, respond);
      else respond(fault);
    };
    return (
      access.refusal(caller, PRODUCE) ??
      openProduceStream(caller, options.produceWindowMax, append, ({ offset }) => offset, sink)
    );
  }

  /** The members as this node knows them. */
  getServers(caller: Caller): Servers | Fault {
    const { access, node } = this.#parts;
    return (
      access.refusal(caller, DESCRIBE) ?? { kind: "servers", servers: node.status()?.members ?? [] }
    );
  }

  /** Records within the limit share an entry. A larger one takes the path of batches, which may refuse it. */
  #append(caller: Caller | null, value: Uint8Array, respond: Respond): void {
    const { options, limits, gathered, appends } = this.#parts;
    // These records are for `default`, which has no limit of its own.
    const { recordBytesMax } = limits.of(undefined);
    if (value.length <= Math.min(recordBytesMax, options.recordBytesMax))
      gathered.add(caller, value, respond);
    else
      appends.appendAllowed(
        new RequestContext(caller),
        { ...NO_CONDITIONS, records: [{ value }] },
        respond,
      );
  }
}
