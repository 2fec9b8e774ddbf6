// Draws the members of consumer groups: processes that share the partitions of a plan's topics,
// pause for longer than their sessions, die, leave and return.

import type { Prng } from "../../src/base/prng.ts";
import type { PlanDraft } from "./plan.ts";
import type { Focus } from "./swarm-focus.ts";

type OperationDraft = PlanDraft["operations"][number];

/** Above all other clients, except the streaming one. */
const FIRST_CLIENT = 240;
const ADMINISTRATOR = 182;
const VISITOR = 183;
const TOPIC_MAKER = 184;
const SPECIALIST = 185;
/** Topics and a group that only the specialists use. */
const [WIDE, NARROW] = [16, 18];
const SPECIALISTS = 2;

/** In some plans with topics; `operations` are those on topics. */
export function drawGroups(
  prng: Prng,
  operations: readonly OperationDraft[],
  healAtMs: number,
  focus: Focus,
): OperationDraft[] {
  const members = drawMembers(prng, operations, healAtMs);
  const own = prng.fork("specialists");
  const specialists =
    operations.length > 0 && own.chance(focus === "topics" ? 7 : 4, 8) ? drawSpecialists(own) : [];
  const groups = [
    ...(members.length > 0 ? [0] : []),
    ...(specialists.length > 0 ? [SPECIALISTS] : []),
  ];
  if (groups.length === 0) return [];
  const admin = prng.fork("administrator");
  const all = ["delete", "reset", "evict", "commit-all"] as const;
  const actions = admin.shuffled(all).slice(0, admin.between(2, 4));
  const often = { atMs: 900, times: 20, everyMs: Math.floor(healAtMs / 24) };
  const group = admin.pick(groups);
  const administration = { kind: "group-admin", client: ADMINISTRATOR, group, actions } as const;
  return [...members, ...specialists, { ...administration, ...often }];
}

/**
 * Members that want different topics, which get their partitions only after the members have
 * joined. Another one comes and goes, in some plans before its first generation.
 */
function drawSpecialists(prng: Prng): OperationDraft[] {
  const maker = { client: TOPIC_MAKER, atMs: 400 };
  const grownAtMs = prng.pick([1000, 2500]);
  const member = { kind: "group-member", group: SPECIALISTS } as const;
  const wishes = [[WIDE], prng.pick([[WIDE], [WIDE, NARROW]]), [NARROW]];
  const visits = { times: 3, everyMs: 2000, forMs: prng.pick([20, 60, 500]) };
  return [
    { kind: "create-topic", ...maker, topic: WIDE, partitions: prng.pick([2, 5, 5]) },
    { kind: "topic-append", ...maker, topic: WIDE, times: 4, everyMs: 100 },
    { kind: "create-topic", ...maker, atMs: grownAtMs, topic: NARROW },
    { kind: "configure-topic", ...maker, atMs: grownAtMs, topic: WIDE, partitions: 5 },
    { kind: "topic-append", ...maker, atMs: grownAtMs, topic: WIDE, times: 6, everyMs: 400 },
    ...wishes.map((topics, nth): OperationDraft => {
      // The first one has all partitions for a moment, and most faults come later.
      const atMs = nth === 0 ? 450 : prng.pick([450, 650, 650]);
      const life = {
        atMs,
        sessionMs: prng.pick([1000, 1000, 2500]),
        forMs: prng.pick([1500, 2500, 4000]),
      };
      return { ...member, client: SPECIALIST + nth, topics, ...life, isStatic: prng.chance(1, 4) };
    }),
    { ...member, client: VISITOR, topics: [WIDE], atMs: prng.pick([1000, 3000]), ...visits },
  ];
}

function drawMembers(
  prng: Prng,
  operations: readonly OperationDraft[],
  healAtMs: number,
): OperationDraft[] {
  const created = operations.flatMap((each) => (each.kind === "create-topic" ? [each.topic] : []));
  // The others are compacted, so that their offsets have gaps.
  const topics = [...new Set(created)].filter((topic) => topic % 2 === 0);
  if (topics.length === 0 || !prng.chance(3, 4)) return [];
  const members = prng.between(2, 4);
  const others = prng.shuffled(topics).slice(0, prng.between(1, topics.length));
  return Array.from({ length: members }, (_, nth): OperationDraft => {
    const own = prng.fork(`member ${nth}`);
    const sessionMs = own.pick([1000, 1000, 2500]);
    const pauseMs = own.pick([0, 0, 300, sessionMs + 700]);
    const forMs = own.pick([1500, 4000, healAtMs]);
    const everyMs = forMs + pauseMs + own.pick([50, 500, 2500]);
    const atMs = 700 + own.below(nth === 0 ? 500 : Math.floor(healAtMs / 2));
    return {
      kind: "group-member",
      client: FIRST_CLIENT + nth,
      ...{ atMs, times: Math.max(1, Math.ceil((healAtMs - atMs) / everyMs)), everyMs },
      group: own.pick([0, 0, 0, 0, 1]),
      topics: own.chance(1, 3) ? others : topics,
      isStatic: own.chance(1, 4),
      ...{ sessionMs, pauseMs, forMs },
      workMs: own.pick([0, 10, 200]),
      leaves: own.chance(1, 2),
    };
  });
}
