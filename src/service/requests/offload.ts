// Requests of operators about the objects in which topics keep their old records.

import type { FindOrphansRequest, FindOrphansResponse } from "../../proto/generated/messages.ts";
import { type Access, ADMIN } from "../access.ts";
import type { Caller } from "../caller.ts";
import type { Done, Faulted } from "../node-requests.ts";

export class OffloadRequests {
  readonly #access: Access;

  constructor(access: Access) {
    this.#access = access;
  }

  async adopt(caller: Caller): Promise<Done | Faulted> {
    return this.#refusal(caller);
  }

  async findOrphans(
    caller: Caller,
    _request: FindOrphansRequest,
  ): Promise<FindOrphansResponse | Faulted> {
    return this.#refusal(caller);
  }

  #refusal(caller: Caller): Faulted {
    const fault = this.#access.refusal(caller, ADMIN);
    return {
      kind: "fault",
      fault: fault ?? { code: "change-refused", what: "this node has no object store" },
    };
  }
}
