// A refusal for size is final, so a node that may have missed a raised limit does not give it.

import { expect, test, vi } from "vitest";
import { Caller } from "../../../src/api/service/caller.ts";
import { loneService } from "./lone-service.ts";

test("a deposed leader refuses no record for its size", async () => {
  const { service, host, run } = loneService();
  const append = () =>
    run(
      service.appends.append(new Caller("root"), {
        records: [{ value: Buffer.alloc(2000) }],
        producerId: 0,
        epoch: 0,
        sequence: 0,
        gzip: null,
        expectedEndOffset: null,
        fencingToken: null,
      }),
    );
  expect(await append()).toMatchObject({ code: "record-too-large" });
  const deposed = { ...host.status(), role: "follower" } as const;
  vi.spyOn(host, "status").mockReturnValue(deposed);
  expect(await append()).toMatchObject({ code: "not-leader" });
});
