// What a member of a consumer group works on after each answer.

import { expect, test } from "vitest";
import { GroupShare, type ShareAnswer } from "../../src/client/groups/group-share.ts";

const answer = (
  generation: number,
  partitions: readonly number[],
  more: Partial<ShareAnswer<number>> = {},
): ShareAnswer<number> => ({ generation, since: 1, version: 0, partitions, givesUp: [], ...more });

test("work goes on across generations, and ends before a partition is released", () => {
  const share = new GroupShare<number>();
  expect(share.accept(answer(1, [1, 2]))).toEqual({ begins: [1, 2], ends: [], lost: [] });
  expect(share.accept(answer(2, [1, 2, 3]))).toEqual({ begins: [3], ends: [], lost: [] });
  const asked = answer(2, [1, 2, 3], { version: 1, givesUp: [2] });
  expect(share.accept(asked)).toEqual({ begins: [], ends: [2], lost: [] });
  expect([share.isAsked(2), share.isAsked(1), share.released]).toEqual([true, false, []]);
  share.ended(2);
  expect([share.isAsked(2), share.released, [...share.working]]).toEqual([false, [2], [1, 3]]);
  expect(share.accept(answer(2, [1, 3], { version: 2 })).begins).toEqual([]);
  expect([share.generation, share.version, share.released]).toEqual([2, 2, []]);
});

test("an answer of an earlier generation changes nothing", () => {
  const share = new GroupShare<number>();
  share.accept(answer(5, [1]));
  expect(share.accept(answer(4, [2]))).toEqual({ begins: [], ends: [], lost: [] });
  expect([share.generation, [...share.working]]).toEqual([5, [1]]);
});

test("a member that was removed in between begins anew", () => {
  const share = new GroupShare<number>();
  share.accept(answer(1, [1, 2]));
  const returned = answer(4, [1], { since: 4 });
  expect(share.accept(returned)).toEqual({ begins: [1], ends: [], lost: [1, 2] });
});
