// Old answers that arrive again when their request is repeated, and only then.

import { describe, expect, it } from "vitest";
import { OldAnswers } from "../../sim/world/old-answers.ts";
import { freeze } from "../../src/core/base/encoding/bytes.ts";
import type { NodeId } from "../../src/core/base/ids.ts";
import { Prng } from "../../src/core/base/prng.ts";

const [N1, N2, N3] = ["n1", "n2", "n3"] as [NodeId, NodeId, NodeId];
const VOTE_REQUEST = freeze(Uint8Array.of(1, 2));
const VOTE_REPLY = freeze(Uint8Array.of(1, 3));
const APPEND_REQUEST = freeze(Uint8Array.of(1, 4));
const SNAPSHOT_PART = freeze(Uint8Array.of(1, 9));

function ask(times: number, before: (answers: OldAnswers, came: string[]) => void): string[] {
  const answers = new OldAnswers(new Prng("old answers"));
  const came: string[] = [];
  before(answers, came);
  for (let asked = 0; asked < times; asked++) answers.passed(N1, N2, VOTE_REQUEST, () => undefined);
  return came;
}

describe("an old answer", () => {
  it("arrives again, now and then, when its request is repeated", () => {
    const came = ask(100, (answers, received) => {
      answers.passed(N2, N1, VOTE_REPLY, () => void received.push("vote"));
    });
    expect(came.length).toBeGreaterThan(30);
    expect(came.length).toBeLessThan(90);
  });

  it("reaches no other client and no other request", () => {
    const came = ask(100, (answers, received) => {
      answers.passed(N3, N1, VOTE_REPLY, () => void received.push("of another voter"));
      answers.passed(N2, N3, VOTE_REPLY, () => void received.push("for another candidate"));
      for (let asked = 0; asked < 100; asked++) {
        answers.passed(N1, N2, APPEND_REQUEST, () => undefined);
      }
    });
    expect(came).toEqual([]);
  });

  it("is forgotten after six newer ones of its kind", () => {
    const came = ask(200, (answers, received) => {
      for (let nth = 1; nth <= 7; nth++) {
        answers.passed(N2, N1, VOTE_REPLY, () => void received.push(`vote ${nth}`));
      }
    });
    expect(came).not.toContain("vote 1");
    expect(came).toContain("vote 2");
    expect(came).toContain("vote 7");
  });

  it("is a part of a snapshot that comes while the same leader sends entries", () => {
    const answers = new OldAnswers(new Prng("old answers"));
    const came: string[] = [];
    answers.passed(N1, N2, SNAPSHOT_PART, () => void came.push("from n1"));
    answers.passed(N3, N2, SNAPSHOT_PART, () => void came.push("from n3"));
    for (let sent = 0; sent < 500; sent++) answers.passed(N1, N2, APPEND_REQUEST, () => undefined);
    expect(new Set(came)).toEqual(new Set(["from n1"]));
    expect(came.length).toBeLessThan(50);
  });
});
