// A store that refuses to delete one of more objects than a round of deletion looks at.

import { expect, test } from "vitest";
import { Cluster } from "../../core/offload/cluster.ts";

test("a locked object becomes an orphan once a whole round of deleted ones waits behind it", () => {
  const cluster = new Cluster(1, { logSizes: { objectBytesMin: 1, objectBytesMax: 1 } });
  cluster.store.slowdown = 0.1;
  cluster.control({ kind: "settings", changes: { "offload-keep-ms": 8000 } });
  cluster.create("t");
  cluster.put("t", 1010);
  cluster.offloadAll("t");
  const [first] = cluster.objects;
  cluster.store.isLocked = (name) => name === first;
  cluster.control({ kind: "topic", change: { kind: "delete", name: "t" } });
  cluster.until(() => cluster.leader.host.offload()?.expiredObjects === 0);
  expect(cluster.objects).toEqual([first]);
  expect(cluster.logged("object-left")).toBe(`the object store failed: ${first} is locked`);
});
