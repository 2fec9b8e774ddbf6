// Lets a test stand in for the service's `ask`, with answers as the node gives them.

import type { NodeRequests } from "../../src/api/service/node-requests.ts";
import type { Answer } from "../../src/core/ports/client-requests.ts";

export function askWith(answer: (request: never) => Answer): NodeRequests["ask"] {
  return async (_, request) => {
    const given = answer(request as never);
    return (given.kind === "fault" ? given.fault : given) as never;
  };
}
