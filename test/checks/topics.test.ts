// The model of topics, and the checks of answers and appends that rest on it, with committed
// entries and answers made by hand.

import { expect, test } from "vitest";
import { TopicAnswers } from "../../sim/checks/answers/topic-answers.ts";
import { checkTopicAppends } from "../../sim/checks/history/topic-appends.ts";
import { CommittedLog } from "../../sim/checks/raft/committed-log.ts";
import { findUnheld } from "../../sim/checks/retention/held-records.ts";
import { boundsAt, TopicModel } from "../../sim/checks/state/topic-model.ts";
import type { Finding } from "../../sim/checks/violation.ts";
import { History } from "../../sim/clients/history.ts";
import type { Answer, ClientRequest } from "../../src/base/client-requests.ts";
import type { EntryHead } from "../../src/base/entry.ts";
import type {
  Instant,
  LogIndex,
  Offset,
  PartitionId,
  RequestId,
  Term,
  WallMs,
} from "../../src/base/ids.ts";
import { draftOf } from "../../src/base/record-batch.ts";
import { TOPIC_SETTINGS, type TopicChange } from "../../src/base/topics.ts";
import { headsOf, NODE } from "./entries.ts";

type Part = Partial<Pick<EntryHead, "kind" | "control" | "partition" | "bodyCrc">>;

/** A model of these committed entries, and what it found. */
function modelOf(...parts: readonly Part[]) {
  const findings: Finding[] = [];
  const report = (finding: Finding) => void findings.push(finding);
  const committed = new CommittedLog(report);
  const heads = headsOf(...parts.map((_, at) => ({ time: at + 1 })));
  for (const [at, head] of heads.entries()) {
    committed.extend({ ...head, ...parts[at] }, NODE, 1 as Term);
  }
  const model = new TopicModel(committed, report);
  return {
    model,
    findings,
    answers: new TopicAnswers(committed, model, report, () => 0 as Instant),
  };
}

function change(topic: TopicChange): Part {
  return { kind: "topic", control: { kind: "topic", change: topic } };
}

function create(name: string, partitions = 1): Part {
  return change({ kind: "create", name, partitions, settings: TOPIC_SETTINGS });
}

function records(id: number, offset: number, count = 1): Part {
  const partition = { id: id as PartitionId, offset: offset as Offset, count };
  return { kind: "topic-records", partition };
}

function properties(findings: readonly Finding[]): string[] {
  return findings.map(({ property }) => property);
}

test("A partition has its own offsets, and a topic that is created again other partitions", () => {
  const { model, findings } = modelOf(
    create("a", 2),
    records(1, 0, 3),
    records(2, 0),
    change({ kind: "delete", name: "a" }),
    create("a"),
    records(3, 0),
  );
  const [first] = model.topicAt("a", 3)?.partitions ?? [];
  expect(first && boundsAt(first, 3)).toEqual({ startOffset: 0, endOffset: 3 });
  expect(model.topicAt("a", 4)).toBeNull();
  expect(model.topicAt("a", 6)?.partitions.map(({ id }) => id)).toEqual([3]);
  expect(findings).toEqual([]);
});

/** What readers can ask for in the first three entries; `isReplaced`: compaction may remove it. */
function keptIn(model: TopicModel, isReplaced = false) {
  const last = 3 as LogIndex;
  return model.findKept(
    last,
    last,
    () => 0 as Offset,
    () => isReplaced,
  );
}

test("A deleted topic keeps no records, and compaction may remove replaced ones", () => {
  expect(keptIn(modelOf(create("a"), records(1, 0)).model)?.batch.index).toBe(2);
  const dead = modelOf(create("a"), records(1, 0), change({ kind: "delete", name: "a" }));
  expect(keptIn(dead.model)).toBeNull();
  expect(keptIn(modelOf(create("a"), records(1, 0)).model, true)).toBeNull();
});

test("Records with a gap, or for a deleted topic, are found", () => {
  const gap = modelOf(create("a"), records(1, 1));
  expect(gap.model.isUsed).toBe(true);
  expect(properties(gap.findings)).toEqual(["partition-offsets"]);
  const dead = modelOf(create("a"), change({ kind: "delete", name: "a" }), records(1, 0));
  expect(dead.model.isUsed).toBe(true);
  expect(properties(dead.findings)).toEqual(["partition-owned"]);
});

/** What is found in an answer, if the node had committed `own` entries before and `now` after. */
function judge(answer: Answer, request: ClientRequest, own: number, all: number, now: number) {
  const { answers, findings } = modelOf(
    create("a"),
    records(1, 0),
    records(1, 1),
    change({ kind: "delete", name: "a" }),
  );
  const asked = { request, own: own as LogIndex, taken: now as LogIndex, all: all as LogIndex };
  answers.answered(NODE, asked, answer, now as LogIndex);
  return properties(findings);
}

test("The end of a partition is as fresh as the request, and a refusal is true", () => {
  const requestId = 1 as RequestId;
  const topic = { name: "a", partition: 0 };
  const request = { kind: "check-tail", requestId, topic } as const;
  const ends = (endOffset: number) =>
    ({ kind: "tail", requestId, endOffset: endOffset as Offset }) as const;
  expect(judge(ends(1), request, 2, 2, 3)).toEqual([]);
  expect(judge(ends(1), request, 2, 3, 3)).toEqual(["stale-read"]);
  const unknown = {
    kind: "fault",
    requestId,
    fault: { code: "unknown-topic", topic: "a" },
  } as const;
  expect(judge(unknown, request, 2, 2, 4)).toEqual([]);
  expect(judge(unknown, request, 2, 2, 3)).toEqual(["refusal-true"]);
});

test("A reader may wait before the start only of a compacted partition that is empty", () => {
  const topic = { name: "a", partition: 0 };
  const place = { topic, from: 1 as Offset, bytesMax: 1, wait: true };
  const request = { kind: "fetch", requestId: 1 as RequestId, ...place } as const;
  const whyAnswered = (cleanup: "delete" | "compact", startOffset: number) => {
    const settings = { ...TOPIC_SETTINGS, cleanup };
    const control = { kind: "trim", partition: { id: 1 }, startOffset } as Part["control"];
    const { answers } = modelOf(
      change({ kind: "create", name: "a", partitions: 1, settings }),
      records(1, 0, 4),
      { kind: "trim", control } as Part,
    );
    return answers.whyAnswered(NODE, request, 3, 3);
  };
  expect(whyAnswered("compact", 4)).toBeNull();
  expect(whyAnswered("compact", 3)).toMatch(/ends at offset 4/);
  expect(whyAnswered("delete", 4)).toMatch(/ends at offset 4/);
});

test("A reader may wait on a node that got the last records already compacted", () => {
  const topic = { name: "a", partition: 0 };
  const requestId = 1 as RequestId;
  const place = { topic, from: 0 as Offset, bytesMax: 1, wait: true };
  const whyAnswered = (isReceived: boolean, laterKey: number, checkpoint = 2) => {
    const drafts = [1, laterKey].map((key, nth) => {
      return draftOf([{ key: Uint8Array.of(key), value: Uint8Array.of(nth) }], 0 as WallMs);
    });
    const settings = { ...TOPIC_SETTINGS, cleanup: "compact", compactAfterMs: 0 } as const;
    const { answers } = modelOf(
      change({ kind: "create", name: "a", partitions: 1, settings }),
      ...drafts.map(({ bodyCrc }, offset) => ({ ...records(1, offset), bodyCrc })),
    );
    for (const draft of drafts) {
      answers.asked({ kind: "append", requestId, topic, draft, expectedEndOffset: null });
    }
    answers.checkpointed(NODE, checkpoint as LogIndex);
    answers.received(NODE, [{ index: 2, isCompacted: isReceived } as unknown as EntryHead]);
    return answers.whyAnswered(NODE, { kind: "fetch", requestId, ...place }, 2, 2);
  };
  expect(whyAnswered(true, 1)).toBeNull();
  expect(whyAnswered(false, 1)).toMatch(/ends at offset 1/);
  expect(whyAnswered(true, 2)).toMatch(/ends at offset 1/);
  // Or it compacted them itself, and then lost its newest checkpoint.
  expect(whyAnswered(false, 1, 3)).toBeNull();
  expect(whyAnswered(false, 2, 3)).toMatch(/ends at offset 1/);
});

test("A topic that is no longer compacted keeps its gaps, and gets no new ones", () => {
  const [topic, requestId] = [{ name: "a", partition: 0 }, 1 as RequestId];
  const drafts = [0, 1, 2].map((nth) => {
    return draftOf([{ key: Uint8Array.of(1), value: Uint8Array.of(nth) }], 0 as WallMs);
  });
  const batches = drafts.map(({ bodyCrc }, offset) => ({ ...records(1, offset), bodyCrc }));
  const judged = (cleanup: "compact" | "delete", first: number) => {
    const { answers, findings } = modelOf(
      change({
        kind: "create",
        name: "a",
        partitions: 1,
        settings: { ...TOPIC_SETTINGS, cleanup },
      }),
      ...batches.slice(0, 2),
      change({ kind: "configure", name: "a", partitions: null, settings: { cleanup: "delete" } }),
      ...batches.slice(2),
    );
    for (const draft of drafts) {
      answers.asked({ kind: "append", requestId, topic, draft, expectedEndOffset: null });
    }
    const entries = drafts.map(({ bytes, codec }, at) => ({ ...batches[at], frame: bytes, codec }));
    const range = { startOffset: 0, endOffset: 3 };
    const answer = { kind: "fetched", requestId, entries: entries.slice(first), ...range };
    const request = { kind: "fetch", requestId, topic, from: 0, bytesMax: 1, wait: false };
    const asked = { request, own: 5, taken: 5, all: 5 };
    answers.answered(NODE, asked as never, answer as never, 5 as LogIndex);
    return properties(findings);
  };
  expect(judged("compact", 1)).toEqual([]);
  expect(judged("compact", 2)).toEqual(["compaction-keeps"]);
  expect(judged("delete", 1)).toEqual(["poll-skip"]);
});

test("An append is at its offset, in its partition, and only once", () => {
  const { model } = modelOf(create("a", 2), records(1, 0), records(2, 0));
  const check = (partition: number, offset: number, index: number, second: number) => {
    const history = new History();
    const plain = { producerId: 0, epoch: 0, sequence: 0, expectedEndOffset: null };
    const question = {
      kind: "topic-append",
      topic: "a",
      partition,
      records: [7],
      ...plain,
    } as const;
    const call = history.begin(1, question, 0 as Instant);
    const at = { offset: offset as Offset, index: index as LogIndex, term: 1 as Term };
    history.finish(call, "ok", { kind: "appended", ...at, duplicate: false }, 5 as Instant);
    const other = { ...question, partition: 1, records: [8] };
    history.begin(2, other, 0 as Instant);
    const batches = new Map([
      [2 as LogIndex, [7]],
      [3 as LogIndex, [second]],
    ]);
    return checkTopicAppends(history.calls, batches, model)?.property ?? null;
  };
  expect(check(0, 0, 2, 8)).toBeNull();
  expect(check(0, 4, 2, 8)).toBe("lost-write");
  expect(check(1, 0, 2, 8)).toBe("partition-owned");
  expect(check(0, 0, 2, 7)).toBe("duplicate");
  expect(check(0, 0, 2, 9)).toBe("phantom");
});

/** The log of a member begins at entry 3, after the first record of a topic. Its key is 1. */
function unheldAfter(cleanup: "compact" | "delete", ...later: readonly Part[]): string | null {
  const settings = { ...TOPIC_SETTINGS, cleanup };
  const parts = [
    change({ kind: "create", name: "a", partitions: 1, settings }),
    keyed(0, 1),
    ...later,
  ];
  const { model, answers } = modelOf(...parts);
  for (const key of [1, 2])
    answers.asked({ kind: "append", topic: {}, draft: draftWith(key) } as never);
  const host = { log: () => ({ startIndex: 3, startOffset: 0 }) };
  const node = { name: "n0", raft: { self: "n0" }, host };
  const committed = { lastIndex: parts.length, members: ["n0"], startOffset: 0 };
  return findUnheld([node as never], committed as never, model, answers)?.property ?? null;
}

function draftWith(key: number) {
  return draftOf([{ key: Uint8Array.of(key), value: Uint8Array.of(7) }], 0 as WallMs);
}

function keyed(offset: number, key: number): Part {
  return { ...records(1, offset), bodyCrc: draftWith(key).bodyCrc };
}

function trimKeeping(keptFrom: number): Part {
  const partition = { id: 1 as PartitionId, keptFrom: keptFrom as LogIndex };
  return { kind: "trim", control: { kind: "trim", startOffset: 0 as Offset, partition } };
}

test("A member may lack replaced records that a committed trim skips (seed 19124)", () => {
  expect(unheldAfter("compact", keyed(1, 1), trimKeeping(3))).toBeNull();
  expect(unheldAfter("compact", keyed(1, 2), trimKeeping(3))).toBe("records-held");
  expect(unheldAfter("compact", keyed(1, 1), trimKeeping(2))).toBe("records-held");
  expect(unheldAfter("compact", keyed(1, 1))).toBe("records-held");
  expect(unheldAfter("delete", keyed(1, 1), trimKeeping(3))).toBe("records-held");
});

test("Records that were replaced before compaction ended may be gone, and no others", () => {
  const end = change({
    kind: "configure",
    name: "a",
    partitions: null,
    settings: { cleanup: "delete" },
  });
  expect(unheldAfter("compact", keyed(1, 1), end, trimKeeping(3))).toBeNull();
  expect(unheldAfter("compact", end, keyed(1, 1), trimKeeping(4))).toBe("records-held");
});
