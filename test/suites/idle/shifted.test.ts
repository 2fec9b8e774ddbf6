// All things rest on a shifted clock. CI takes each length of rest once, in few jumps. `test:deep`
// takes each length in every way, with the default times of expiry.

import { IS_DEEP } from "../../effort.ts";
import { testRests } from "./rests.ts";
import { DAY, HOUR, MINUTE } from "./rig/clock.ts";

const MINUTES = { name: "ten minutes", ms: 10 * MINUTE };
const HOURS = { name: "three hours", ms: 3 * HOUR };
const WEEKEND = { name: "a weekend", ms: 2.5 * DAY };
const MONTH = { name: "a month", ms: 31 * DAY };

if (IS_DEEP) {
  const ways = [{}, { isFailover: true }, { isNatRestarted: true, isFailover: true }];
  const rests = [MINUTES, HOURS, WEEKEND, MONTH].flatMap((rest) =>
    ways.map((way) => ({ ...rest, ...way })),
  );
  const asleep = { ...MINUTES, name: "a weekend asleep", sleepMs: WEEKEND.ms };
  testRests([...rests, { ...asleep, isNatRestarted: true }], {
    // Each jump counts as an hour, so a producer expires in a weekend, and a transactional id in a month.
    stepMs: (restMs) => Math.min(restMs / 10, Math.max(HOUR, restMs / 200)),
  });
} else {
  testRests(
    [{ ...MINUTES, isNatRestarted: true }, { ...HOURS, isFailover: true }, WEEKEND, MONTH],
    {
      stepMs: (restMs) => restMs / 5,
      // Each jump counts as an hour for an id. A forgotten Kafka producer waits 45 s, so only once.
      flags: "--transactional-id-expiry-ms 2h --producer-expiry-ms 10d",
    },
  );
}
