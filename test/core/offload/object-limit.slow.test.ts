// A cluster whose tables have no memory left for more objects.

import { expect, test } from "vitest";
import { Cluster, isUpload, range } from "./cluster.ts";

test("past the limit of objects, records stay on the disks and the log says why", () => {
  const cluster = new Cluster(1, { tableBytesMax: 16_000 });
  cluster.create("t");
  const fill = () => {
    for (let round = 0; round < 30; round++) {
      cluster.put("t", 30);
      cluster.wait(2000);
    }
    return [cluster.operations.filter(isUpload).length, cluster.partition("t").localStart];
  };
  const [uploads, localStart] = fill();
  expect(uploads).toBeGreaterThan(10);
  expect(fill()).toEqual([uploads, localStart]);
  expect(cluster.offsets("t")).toEqual(range(0, 1800));
  expect(cluster.logged("offload-held")).toContain("table-bytes");
});
