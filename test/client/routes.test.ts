// A client finds the server that can answer, whatever its other calls do meanwhile.

import { expect, onTestFinished, test, vi } from "vitest";
import type { ServerAddress } from "../../src/api/proto/generated/messages.ts";
import { Channel } from "../../src/client/connection/channel.ts";
import { Routes } from "../../src/client/connection/routes.ts";
import { CairnError } from "../../src/client/errors.ts";

const NO_LEADER = new CairnError("not-leader", "no leader is known");

function routesTo(count: number): { routes: Routes; addresses: string[] } {
  const addresses = Array.from({ length: count }, (_, nth) => `127.0.0.1:${nth + 1}`);
  const time = { now: () => 0, pause: () => new Promise<void>((done) => setImmediate(done)) };
  const routes = new Routes(addresses, null, null, time);
  onTestFinished(() => routes.close());
  return { routes, addresses };
}

test.each([2, 3, 4, 6])(
  "of %i servers, it finds a leader that no other one knows",
  async (count) => {
    let leader = "";
    const spy = vi.spyOn(Channel.prototype, "servers").mockImplementation(async function (
      this: Channel,
    ) {
      return [{ rpcAddr: this.address, isLeader: this.address === leader } as ServerAddress];
    });
    onTestFinished(() => spy.mockRestore());
    for (let nth = 0; nth < count; nth++) {
      const { routes, addresses } = routesTo(count);
      leader = addresses[nth] as string;
      // The others were removed from the cluster. Only they have answered so far.
      for (const address of addresses) if (address !== leader) routes.answered(address);
      const tried: string[] = [];
      while (tried.length <= count) {
        // Each call has time for only one attempt.
        const route = routes.toLeader();
        tried.push(route.next().address);
        await route.failed(NO_LEADER);
      }
      expect(tried).toContain(leader);
    }
  },
);

test.each([2, 4])("two reads that fail in turn each try all %i servers", async (count) => {
  const { routes } = routesTo(count);
  const reads = [0, 1].map(() => ({ route: routes.toReader(), tried: new Set<string>() }));
  for (let left = count; left > 0; left--)
    for (const { route, tried } of reads) {
      tried.add(route.next().address);
      await route.failed(NO_LEADER);
    }
  expect(reads.map(({ tried }) => tried.size)).toEqual([count, count]);
});
