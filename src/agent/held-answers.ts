// Passes the node's answers to the service, but not during a burst of new connections
// (src/adapters/sockets/accept-bursts.ts).

import { ACCEPT_BURSTS } from "../adapters/sockets/accept-bursts.ts";
import { sizeOf } from "../api/service/memory/charged-reads.ts";
import type { Clients } from "../core/ports/clients.ts";

/** No pool counts the records of held answers, so they are passed on beyond `heldBytesMax`. */
export function afterAccepts(service: Clients, heldBytesMax: number): Clients {
  let heldBytes = 0;
  return {
    answer(answer) {
      if (!ACCEPT_BURSTS.isHolding) return service.answer(answer);
      if (answer.kind === "fetched-partitions")
        heldBytes += sizeOf(answer.parts, "kafka", 0).memoryBytes;
      ACCEPT_BURSTS.hold(() => {
        heldBytes = 0;
        service.answer(answer);
      });
      if (heldBytes > heldBytesMax) ACCEPT_BURSTS.release();
    },
  };
}
