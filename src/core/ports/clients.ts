// Receives a node's answers to clients: the service in production, the workload in the simulator.

import type { Answer } from "./client-requests.ts";

export interface Clients {
  /** Called exactly once for each accepted request. */
  answer(answer: Answer): void;
}
