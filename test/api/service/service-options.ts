// The options of a service with the defaults of an agent.

import { loadAgentConfig } from "../../../src/agent/config/config.ts";
import { serviceBoundsOf } from "../../../src/agent/config/node-options.ts";
import type { LogServiceOptions } from "../../../src/api/service/log-service.ts";

export const SERVICE_OPTIONS: LogServiceOptions = {
  ...serviceBoundsOf(loadAgentConfig({ "node-name": "n1", bootstrap: true }, {})),
  anonymousSubject: null,
  indexKind: "",
};
