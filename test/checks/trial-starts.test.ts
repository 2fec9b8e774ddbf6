// The checker that opens copies of disks. Each case runs a calm plan, and shows it a changed disk.

import { expect, test } from "vitest";
import { TrialFailure, TrialLog } from "../../sim/checks/disk/trial-log.ts";
import { optionsOf, TrialStarts } from "../../sim/checks/disk/trial-starts.ts";
import { Copy } from "../../sim/fuzzers/archive/copy.ts";
import { ArchiveHistory } from "../../sim/fuzzers/archive/history.ts";
import { pointAt } from "../../sim/fuzzers/log/log-model.ts";
import type { Computer, Stage } from "../../sim/observe/observer.ts";
import { planOf } from "../../sim/plan/plan.ts";
import { runPlan } from "../../sim/run.ts";
import type { WallMs } from "../../src/core/base/ids.ts";
import { Prng } from "../../src/core/base/prng.ts";
import type { Entry } from "../../src/core/entries/entry.ts";
import { HARD_STATE_FILE } from "../../src/core/log/format/file-names.ts";
import { entry } from "./cluster.ts";
import { FinishedRun } from "./finished-run.ts";

const PLAN = planOf({
  format: 1,
  seed: "1",
  nodes: 3,
  hasTrials: true,
  healAtMs: 2000,
  mishaps: [],
  options: { segmentBytesMax: 3072 },
  operations: [{ kind: "append", client: 0, atMs: 500, times: 9, everyMs: 50, bytes: 1000 }],
});

test("copy-starts can fail: a log that returns other entries than were written is found", () => {
  const { disk, member } = new FinishedRun().leader;
  const copy = new TrialLog(optionsOf(PLAN, member, new Prng("1")), disk.writtenImage());
  copy.open();
  const other = entry(3, 2);
  expect(() => copy.checkRead([other], other, new Prng("1"))).toThrow(TrialFailure);
});

test("copy-starts can fail: a read by time that skips an archived entry is found", () => {
  const [history, prng] = [new ArchiveHistory(), new Prng("1")];
  const source = new Copy(history, prng);
  source.open();
  while (history.entries.length < 60) history.extend(prng);
  source.write({ entries: history.entries });
  const { host, end } = source;
  host.settle();
  host.step({ kind: "checkpoint", at: pointAt(history.entries, end), state: history.stateAt(end) });
  host.settle();
  host.step({ kind: "adopt", upTo: end });
  host.settle();

  const readFromFirst = (skipped: number) => {
    const copy = new TrialLog(host.options, host.disk.writtenImage());
    copy.open();
    const run = copy.run.bind(copy);
    copy.run = (event) =>
      run(event).map((output) => {
        const reads = output.reads.map((read) =>
          read.kind === "entries" && read.entries.length > 1
            ? { ...read, entries: read.entries.slice(skipped) }
            : read,
        );
        return event.kind === "read" && "at" in event.from ? { ...output, reads } : output;
      });
    const logged = history.entries.slice(copy.log.start.index);
    const target = { ...(logged.at(-1) as Entry), timestamp: 0 as WallMs, count: 0 };
    const { partition: _, ...ofDefault } = target;
    for (let nth = 0; nth < 20; nth++) copy.checkRead(logged, ofDefault, prng);
  };
  readFromFirst(0);
  expect(() => readFromFirst(1)).toThrow(TrialFailure);
});

test.each([
  ["nothing", []],
  [HARD_STATE_FILE, ["copy-starts"]],
  [".store", ["copy-starts"]],
])("a disk that lacks %s violates %j", (ending, expected) => {
  let stage: Stage | undefined;
  const attach = (own: Stage) => {
    stage = own;
  };
  expect(runPlan(PLAN, [{ attach }]).violation).toBeNull();
  const { name, member, life, host, raft, disk } = (stage as Stage).nodes[0] as Computer;
  const image = () => new Map([...disk.writtenImage()].filter(([file]) => !file.endsWith(ending)));
  const node = {
    name,
    member,
    life,
    host,
    raft,
    disk: { writtenImage: image, durableImage: image },
  };
  const found: string[] = [];
  const report: Stage["report"] = ({ property }) => void found.push(property);
  const checker = new TrialStarts();
  checker.attach({ plan: PLAN, nodes: [node], report } as unknown as Stage);
  checker.atEnd();
  expect(found).toEqual(expected);
});
