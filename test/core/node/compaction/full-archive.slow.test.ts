// Dead archive files on a full copy-on-write disk, which has no room even for the manifest.

import { describe, expect, test } from "vitest";
import { WALL_AT_START_MS } from "../../../../sim/world/sim-clock.ts";
import { encodeUtf8 } from "../../../../src/core/base/encoding/utf8.ts";
import { millis, type Offset, type WallMs } from "../../../../src/core/base/ids.ts";
import { controlDraft } from "../../../../src/core/entries/control.ts";
import type { Draft } from "../../../../src/core/entries/entry.ts";
import { draftOf } from "../../../../src/core/entries/record-batch.ts";
import { TOPIC_SETTINGS } from "../../../../src/core/entries/topics.ts";
import type { Disk } from "../../../../src/core/ports/disk.ts";
import { runAlone } from "../lone-node.ts";

const TIME = WALL_AT_START_MS as WallMs;
const NO_ROOM = { kind: "failed", code: "ENOSPC", message: "no room" } as const;

/** Archives the topics in this order. Then trims "dead" while the manifest has no room. */
function start(order: string[], reserveHelps = false) {
  const manifest = { fits: true };
  const wrap = (disk: Disk): Disk => {
    const refused = new Set<number>();
    return {
      attach: (inbox) =>
        disk.attach({
          diskDone: (opId, result) => inbox.diskDone(opId, refused.has(opId) ? NO_ROOM : result),
        }),
      submit: (operation) => {
        const file = "file" in operation ? operation.file : "";
        if (reserveHelps && file === "reserve") manifest.fits = true;
        if (manifest.fits || operation.kind !== "write-at" || !file.startsWith("archive-"))
          return disk.submit(operation);
        refused.add(operation.opId);
        disk.submit({ kind: "size", file, opId: operation.opId });
      },
    };
  };
  const node = runAlone({
    wrap,
    options: {
      segmentBytesMax: 16_384,
      indexEntriesMax: 64,
      reserveEntriesBytes: 8192,
      cleanAfter: millis(500),
      scrubEvery: millis(100),
    },
  });
  const append = (draft: Draft, name?: string) => {
    const place = name && { topic: { name, partition: 0 } };
    const answer = node.ask({ kind: "append", draft, expectedEndOffset: null, ...place });
    expect(answer.kind).toBe("appended");
  };
  for (const name of order) {
    const change = { kind: "create", name, partitions: 1, settings: TOPIC_SETTINGS } as const;
    append(controlDraft({ kind: "topic", change }, TIME));
    for (let n = 0; n < 50; n++)
      append(draftOf([{ value: encodeUtf8(name.padEnd(900)) }], TIME), name);
  }
  node.wait(3000);
  const before = node.disk.files.filter((name) => name.endsWith(".archive"));
  manifest.fits = false;
  append(controlDraft({ kind: "trim", startOffset: 50 as Offset }, TIME), "dead");
  node.wait(20_000);
  return {
    ...node,
    manifest,
    deleted: () => before.filter((file) => !node.disk.has(file)),
    reports: () => node.notices.map(({ what }) => what).filter((what) => /^archive-/.test(what)),
  };
}

describe.each([
  ["the oldest files", ["dead", "kept"]],
  ["later files", ["kept", "dead"]],
])("if %s are dead", (_which, order) => {
  test("the reserve makes room for the manifest", () => {
    const node = start(order, true);
    expect(node.deleted()).not.toEqual([]);
    expect(node.reports()).toEqual([]);
  });

  test.each([0, 2])("they stay until the manifest fits, with %i restarts", (restarts) => {
    const node = start(order);
    for (let n = 0; n < restarts; n++) {
      node.restart();
      node.wait(3000);
    }
    expect(node.deleted()).toEqual([]);
    node.manifest.fits = true;
    node.wait(10_000);
    expect(node.deleted()).not.toEqual([]);
    expect(node.reports()).toEqual([]);
  });
});
