// Scenes in which members start from copies of their directories (src/core/raft/copied-disk.ts).

import type { ScriptRows } from "../script.ts";
import { crash, cut, drop, failing, LARGE, RETURN_MS } from "./parts.ts";

export const COPY_SCENES = {
  /** Two members commit without the third. One of them returns from a copy, and the other is away. */
  "old-copy"(s) {
    const { leader, follower, electionMs } = s;
    const lagging = s.founders.filter((n) => n !== leader && n !== follower);
    const side = lagging.slice(0, s.founders.length >> 1);
    s.require(s.founders.length >= 3);
    s.strike(0, { kind: "partition", side, forMs: 150 });
    s.send(20, { kind: "append", times: 4, everyMs: 20 });
    const ageMs = s.pick(140, 400, 140 + s.prng.below(2000));
    s.strike(140, { kind: "rollback", node: follower, ageMs, downMs: 20 });
    s.forMs = 140 + 4 * electionMs + RETURN_MS;
    if (s.oneIn(2)) s.strike(140, cut(leader, 2 * electionMs));
    else {
      // The old leader answers the copy, and cannot win an election for a while.
      const from = [leader];
      s.strike(140, crash(s, leader), drop("pre-vote-request", 3 * electionMs, { from }));
    }
  },
  /** A copy gets its missing entries, but cannot write them. Then it asks voters without a leader. */
  "copy-on-full-disk"(s) {
    const { leader, follower, electionMs } = s;
    s.require(s.founders.length >= 3);
    s.tune({ preallocateBytes: 0 });
    s.send(20, { ...LARGE, times: 2, everyMs: 20 });
    s.strike(140, { kind: "rollback", node: follower, ageMs: 140, downMs: 20 });
    s.strike(140, { ...failing(follower, "full", RETURN_MS + 3 * electionMs), files: ".store" });
    s.strike(140 + RETURN_MS, crash(s, leader), drop("pre-vote-request", 3 * electionMs));
    s.forMs = 140 + 4 * electionMs + 2 * RETURN_MS;
  },
  /** Any number of members is moved to new disks. */
  "moved-disks"(s) {
    s.send(0, { kind: "append", times: 6, everyMs: 10 });
    for (const node of s.prng.shuffled(s.nodes).slice(s.pick(0, 0, 1)))
      s.strike(s.pick(30, 50), { kind: "rollback", node, ageMs: 0, downMs: s.pick(20, 200) });
    s.forMs = 250 + 3 * s.electionMs + RETURN_MS;
  },
} satisfies ScriptRows;
