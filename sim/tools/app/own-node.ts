// A simulated node as the embedded library uses it. Requests run in the node, and whatever comes back
// runs in the program's process. So both wait while their side is frozen, and end with it.

import type { NodeHost } from "../../../src/core/node/ports.ts";
import type { OwnNode } from "../../../src/embedded/own-node.ts";
import type { EventLoop } from "../../programs/event-loop.ts";
import type { NodeService } from "../../programs/node-service.ts";
import type { AppProcess } from "./process.ts";

export function simulatedOwnNode(
  host: NodeHost,
  service: NodeService,
  process: AppProcess,
  loop: EventLoop,
): OwnNode {
  const { own } = service;
  const soon = (task: () => void): void => loop.soon(() => service.run(() => process.run(task)));
  const call = <Result>(request: () => Promise<Result>): Promise<Result> =>
    new Promise((resolve) => {
      void service.call(request).then((result) => process.run(() => resolve(result)));
    });
  return {
    requests: {
      append: (...given) => call(() => own.append(...given)),
      createTopic: (...given) => call(() => own.createTopic(...given)),
      catchUp: () => call(() => own.catchUp()),
      boundsFor: (topic) => own.boundsFor(topic),
    },
    progress: () => host.progress(),
    watch(listener) {
      // PERF: most turns are heartbeats, and need no task of the process.
      let last = "";
      host.watch(() => {
        const progress = Object.values(host.progress()).join();
        if (progress !== last) soon(listener);
        last = progress;
      });
    },
    beforeTurn: soon,
  };
}
