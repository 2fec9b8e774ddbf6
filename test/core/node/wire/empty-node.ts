// What the hello of a node without a log says about its cluster.

import { FEATURE_LEVEL_MAX } from "../../../../src/core/base/features.ts";
import { NO_INDEX, type Term } from "../../../../src/core/base/ids.ts";
import type { HelloClusterInfo } from "../../../../src/core/node/wire/wire.ts";

export function emptyNodeOf(clusterId: string): HelloClusterInfo {
  return {
    clusterId,
    isClusterIdGiven: false,
    hasLog: false,
    claim: "none",
    founding: null,
    members: [],
    reach: { commitIndex: NO_INDEX, lastIndex: NO_INDEX, lastTerm: 0 as Term },
    levels: { committed: 0, accepted: FEATURE_LEVEL_MAX },
  };
}
