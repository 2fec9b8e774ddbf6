// Draws drills in which the recovery of a follower is overtaken: by its next loss, by a trim, or by
// a newer snapshot. A recovery takes milliseconds, so each scene holds it back.

import type { Prng } from "../../src/base/prng.ts";
import type { Drill, Stage } from "./drill.ts";
import { places } from "./swarm-mishaps.ts";

/** Three such records fill a segment. */
const LARGE = { kind: "append", bytes: 1400 } as const;
/** Entries that wait on a link would still arrive after a short partition. */
const UNSENT = { kind: "rule", message: "append-request", verdict: "drop" } as const;

export function drawRecoveryDrill(prng: Prng): Drill {
  return {
    options: { segmentBytesMax: 4096, cacheBytesMax: 0 },
    scenes: prng.shuffled([repeatedLoss, trimmedRefill, replacedSnapshots, overtakenReads]),
  };
}

/** A follower loses the end of its log again and again, while its leader stays. */
function repeatedLoss({ follower: node, other, send, strike }: Stage): number {
  const [losses, everyMs] = [3, 350];
  const forMs = losses * everyMs;
  // A large record ends its segment, so that the last store has only the small ones.
  send(0, { kind: "append", bytes: 4096 }, { kind: "append", times: 14, bytes: 16 });
  send(205, { kind: "append", times: 5, everyMs: 200 });
  // The follower gets its entries again, but recovers only once the others have the leader's.
  strike({ ...UNSENT, to: [other], atMs: 200, forMs: forMs - 100 });
  for (const nth of places(losses)) {
    const atMs = 200 + nth * everyMs;
    strike({ kind: "bit-rot", node, file: "last-header", bits: 1, atMs });
    strike({ kind: "crash", node, how: "process", atMs, downMs: 20 });
  }
  return forMs + 500;
}

/** A follower loses stores in the middle. The log is trimmed before, in or after the gap. */
function trimmedRefill({ prng, follower: node, send, strike }: Stage): number {
  const [records, atMs] = [27, 600];
  send(0, { kind: "trim", keep: 0 }, { ...LARGE, times: records });
  for (const _ of places(prng.between(4, 6)))
    strike({ kind: "lose-file", node, file: "middle-store", atMs, downMs: 20 });
  strike({ kind: "rule", to: [node], message: "refill", verdict: "drop", atMs, forMs: 600 });
  send(atMs + 300, { kind: "trim", keep: prng.pick([3, 11, 12, 13, 14, 15, 24]) });
  send(atMs + 650, { kind: "seek", node, by: "last", count: records, times: 4, everyMs: 100 });
  return atMs + 1200;
}

/** A follower writes snapshots slowly, and each new leader has a newer one. */
function replacedSnapshots({ prng, leader, follower: node, other, send, strike }: Stage): number {
  const [rounds, everyMs] = [7, 250];
  const forMs = rounds * everyMs;
  // Producers make the snapshot longer, so that it takes many writes.
  for (const _ of places(12)) send(0, { kind: "append", bytes: 16 });
  strike({ ...UNSENT, to: [node], atMs: 0, forMs: 2 * everyMs });
  strike({ kind: "slow-disk", node, files: ".incoming", times: 250, atMs: 0, forMs });
  for (const nth of places(rounds)) {
    // A cursor changes the length of the snapshot.
    const cursor = { kind: "commit-cursor", cursor: nth, guarded: false } as const;
    const transfer = { kind: "transfer", to: nth % 2 === 0 ? other : leader } as const;
    const atMs = nth * everyMs + prng.below(100);
    send(atMs, cursor, { ...LARGE, times: 3 }, { kind: "trim", keep: 0 }, transfer);
  }
  return forMs + 500;
}

/** A snapshot reaches a follower whose state machine and clients wait for slow reads. */
function overtakenReads({ prng, follower: node, send, strike }: Stage): number {
  const backMs = 700;
  strike({ kind: "slow-reads", node, byMs: 1000, atMs: 0, forMs: backMs + 300 });
  send(0, { ...LARGE, times: 12 });
  strike({ ...UNSENT, to: [node], atMs: 250, forMs: backMs - 250 });
  send(260, { ...LARGE, times: 6 }, { kind: "trim", keep: 0 }, { ...LARGE, times: 3 });
  send(backMs - prng.below(200), { kind: "seek", node, by: "last", count: 12, times: 3 });
  send(backMs + 300, { kind: "append", times: 4, everyMs: 150 });
  return backMs + 1300;
}
