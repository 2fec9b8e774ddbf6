// The features that ApiVersions announces. Tools infer the release of Kafka from `metadata.version`,
// and clients choose their protocols by the other two.

import { ERROR } from "../../protocol/error-codes.ts";
import { UpdateFeatures } from "../../protocol/operator-apis.ts";
import { OK, refused } from "../errors.ts";
import { type ApiHandler, serve } from "../handler.ts";
import { asIs, forCluster } from "../rights.ts";

/** As in a new cluster of Kafka 4.0, whose metadata version is called 4.0-IV3. */
const LEVELS: ReadonlyMap<string, number> = new Map([
  ["metadata.version", 25],
  ["group.version", 1],
  ["transaction.version", 2],
]);

export const FEATURES = {
  supportedFeatures: [...LEVELS].map(([name, level]) => ({
    name,
    minVersion: level,
    maxVersion: level,
  })),
  finalizedFeaturesEpoch: 1,
  finalizedFeatures: [...LEVELS].map(([name, level]) => ({
    name,
    minVersionLevel: level,
    maxVersionLevel: level,
  })),
};

export const UPDATE_FEATURES: ApiHandler = serve(
  UpdateFeatures,
  forCluster("alter", asIs),
  ({ featureUpdates }) => {
    const changed = featureUpdates.find(
      ({ feature, maxVersionLevel }) => maxVersionLevel !== (LEVELS.get(feature) ?? 0),
    );
    if (changed !== undefined)
      return refused(
        ERROR.invalidUpdateVersion,
        `Cairn has the features of Kafka 4.0, and cannot change ${changed.feature}`,
      );
    return { ...OK, results: featureUpdates.map(({ feature }) => ({ feature, ...OK })) };
  },
);
