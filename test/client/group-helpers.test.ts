// What a trim asks of the cluster for a program that has rights only on its topic.

import { expect, test } from "vitest";
import { RPC } from "../../src/api/proto/rpcs.ts";
import { type Call, trimPartitionCall } from "../../src/client/calls.ts";
import { CairnError } from "../../src/client/errors.ts";
import { GroupHelpers } from "../../src/client/groups/group-helpers.ts";
import type { GroupClient } from "../../src/client/groups/remote-group.ts";

test("repeated trims cause only one denial", async () => {
  const paths: string[] = [];
  const channel = {
    async call(path: string): Promise<void> {
      paths.push(path);
      if (path === RPC.ListGroups.path) throw new CairnError("permission-denied", "no");
    },
  };
  const call = (each: Call<unknown>) => each.attempt(channel as never, 1000);
  const helpers = new GroupHelpers({ call } as GroupClient);
  for (const partition of [0, 1, 2]) {
    const trim = { topic: "jobs", partition, before: 1 };
    await helpers.remove({ topic: "jobs", trim }, trimPartitionCall(trim, undefined));
  }
  expect(paths.map((path) => path === RPC.ListGroups.path)).toEqual([true, false, false, false]);
});
