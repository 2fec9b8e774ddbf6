import { afterEach, expect, test, vi } from "vitest";
import { watchRoom } from "../../src/cli/trial/room-watch.ts";

afterEach(() => void vi.useRealTimers());

test.each([
  ["goes on while a node would keep its headroom", [5000, 3000, 400], null],
  ["stops before it takes that headroom", [5000, 3000, 400, 250], 250],
  ["may be small on a disk that had little room before", [60, 55, 50], null],
  ["goes on if the free space is not known", [Infinity, Infinity], null],
])("a trial %s", async (_, freeMib, stopsAt) => {
  vi.useFakeTimers();
  const stops: number[] = [];
  const left = [...freeMib];
  const end = watchRoom(
    async () => (left.shift() as number) * 2 ** 20,
    (bytes) => stops.push(bytes / 2 ** 20),
  );
  while (left.length > 0) await vi.advanceTimersToNextTimerAsync();
  end();
  expect(stops).toEqual(stopsAt === null ? [] : [stopsAt]);
});
