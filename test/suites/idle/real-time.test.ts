// Rests without a shifted clock, for what a jump cannot show. The long rest takes two hours, or
// CAIRN_REST_MINUTES. The short one after it shows that the schedule of backups survived the failover.

import { testRests } from "./rests.ts";
import { MINUTE } from "./rig/clock.ts";

const minutes = Number(process.env["CAIRN_REST_MINUTES"] ?? 120);
// A backup must fall into each rest.
if (!(minutes >= 6)) throw new Error("CAIRN_REST_MINUTES must be a number, and at least 6");

testRests(
  [
    { name: `${minutes} minutes`, ms: minutes * MINUTE, isFailover: true },
    { name: "six more minutes", ms: 6 * MINUTE, isNatRestarted: true },
  ],
  { isRealTime: true },
);
