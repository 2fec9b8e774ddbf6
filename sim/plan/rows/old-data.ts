// A row in which the nodes begin with the directories of an earlier build, so the first leader has to
// raise the log while the other rows work and strike.

import { OLD_CLUSTER_NAMES, OLD_CLUSTERS, OLD_VOTERS } from "../old-clusters.ts";
import type { Script } from "../script.ts";

export function oldData(s: Script): void {
  const name = s.prng.pick(OLD_CLUSTER_NAMES);
  const { bounded, disk, store } = s.settings;
  s.require(s.nodes.length === OLD_VOTERS && bounded !== false && store?.isEncrypted !== true);
  // The old files would fill a small disk.
  s.require(!disk?.capacityBytes);
  s.claim("old data");
  s.exclude("several logs", "second bootstrap");
  s.set({ oldData: { name } });
  // Keys that do not fit into memory take a round for each part. With the old keys, that exceeds the short runs between rests.
  if (s.settings.hasRests) s.tune({ logSizes: { keysBytesMax: 1024 * 1024 } });
  if (OLD_CLUSTERS[name].hasObjects) s.set({ store: { ...store } });
}
