// The commands for records beside kcat, and the console's search beside grep. Commands include their start.

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { freeAddresses } from "../kafka/brokers.ts";
import {
  type Agent,
  type Bed,
  type FileKind,
  type Filling,
  HEADER_FLAGS,
  perCall,
  perRecord,
  type Use,
  type Uses,
} from "./bed.ts";
import { type Cost, measure } from "./costs.ts";
import { run, type Words } from "./programs.ts";

type Command = (bed: Bed, agent: Agent, topic: string) => Words;

/** kcat then neither waits at the end of a partition, nor pauses when its queue is full. */
export const QUICK_END: Words = [
  ...["-e", "-X", "fetch.wait.max.ms=10"],
  ...["-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=1000000"],
];
const FORMAT = "%t %p %o %T %k %s\\n";
const GROUP_RECORDS = 2000;
export const GZIP: Filling = { client: { compression: "gzip" } };

export function kcat({ broker }: Agent, ...words: Words): Words {
  return ["kcat", "-b", broker, "-q", ...words];
}

function kcatOn(...words: Words): Command {
  return (_, agent, topic) => kcat(agent, ...words, "-t", topic);
}

function cairnOn(...words: Words): Command {
  return (bed, agent, topic) => bed.cairn(...words, "-t", topic, ...agent.flags);
}

/** Any kind but "lines" has keys, and goes to 12 partitions. */
function producing(command: Command, kind: FileKind = "lines"): Use["measure"] {
  return async (bed) => {
    const [agent, input] = [await bed.agent(), bed.file(kind)];
    const topic = await bed.createTopic({ partitions: kind === "lines" ? 1 : 12 });
    const load = { calls: 1, records: bed.count };
    const cost = await measure([agent], load, () => run(command(bed, agent, topic), { input }));
    const { partitions } = await agent.client.describeTopic(topic);
    assert.equal(
      partitions.reduce((sum, { endOffset }) => sum + endOffset, 0),
      2 * bed.count,
    );
    return cost;
  };
}

function consuming(command: Command, filling: Filling = {}, count?: number): Use["measure"] {
  return async (bed) => {
    const [agent, topic, output] = [await bed.agent(), await bed.filled(filling), bed.newPath()];
    const load = { calls: count === undefined ? 1 : 3, records: count ?? bed.count };
    const cost = await measure([agent], load, () => run(command(bed, agent, topic), { output }));
    assert.equal(Number(await run(["wc", "-l"], { input: output })), load.records);
    rmSync(output);
    return cost;
  };
}

function consumingInGroup(command: Command): Use["measure"] {
  return consuming(command, { count: 2 * GROUP_RECORDS }, GROUP_RECORDS);
}

function short(command: Command, calls = 6): Use["measure"] {
  return async (bed) => {
    const [agent, topic] = [await bed.agent(), await bed.filled()];
    return measure([agent], { calls }, () => run(command(bed, agent, topic)));
  };
}

async function searchInConsole(bed: Bed): Promise<Cost> {
  const [agent, topic, [address = ""]] = [
    await bed.agent(),
    await bed.filled(),
    await freeAddresses(1),
  ];
  const port = address.split(":")[1] as string;
  const server = await bed.serve(bed.cairn("console", "--port", port, ...agent.flags), "#token=");
  const [, url, token] = /(http:\S+)#token=(\S+)/.exec(server.output) ?? [];
  const headers = { authorization: `Bearer ${token}` };
  const search = async (): Promise<void> => {
    let page = { next: "begin" as unknown, searched: 0, isAtEnd: false };
    let searched = 0;
    for (; !page.isAtEnd; searched += page.searched) {
      const body = JSON.stringify({ topic, from: page.next, search: "declined" });
      const response = await fetch(`${url}api/records`, { method: "POST", headers, body });
      assert.equal(response.status, 200);
      page = (await response.json()) as typeof page;
    }
    assert.equal(searched, bed.count);
  };
  const load = { calls: 2, records: bed.count, helpers: [server] };
  return measure([agent], load, search).finally(server.stop);
}

export const COMMAND_USES: Uses = {
  "kcat-produce": perRecord(null, producing(kcatOn("-P"))),
  "kcat-produce-keys": perRecord(null, producing(kcatOn("-P", "-K", "\t"), "keyed")),
  "kcat-produce-headers": perRecord(
    null,
    producing(kcatOn("-P", "-K", "\t", ...HEADER_FLAGS), "keyed"),
  ),
  "kcat-produce-gzip": perRecord(null, producing(kcatOn("-P", "-z", "gzip"))),
  produce: perRecord("kcat-produce", producing(cairnOn("produce"))),
  "produce-keys": perRecord(
    "kcat-produce-keys",
    producing(cairnOn("produce", "--key-separator", "\t"), "keyed"),
  ),
  "produce-json": perRecord(
    "kcat-produce-keys",
    producing(cairnOn("produce", "--from-json"), "json"),
  ),
  "produce-json-objects": perRecord(
    "kcat-produce-keys",
    producing(cairnOn("produce", "--from-json"), "nested"),
  ),
  "kcat-consume": perRecord(null, consuming(kcatOn("-C", ...QUICK_END))),
  "kcat-consume-gzip": perRecord(null, consuming(kcatOn("-C", ...QUICK_END), GZIP)),
  "kcat-consume-json": perRecord(null, consuming(kcatOn("-C", ...QUICK_END, "-J"))),
  "kcat-consume-format": perRecord(null, consuming(kcatOn("-C", ...QUICK_END, "-f", FORMAT))),
  "kcat-group": perRecord(
    null,
    consumingInGroup((bed, agent, topic) =>
      kcat(
        agent,
        "-G",
        bed.newName(),
        "-X",
        "auto.offset.reset=earliest",
        "-c",
        `${GROUP_RECORDS}`,
        topic,
      ),
    ),
  ),
  consume: perRecord("kcat-consume", consuming(cairnOn("consume"))),
  "consume-json": perRecord("kcat-consume-json", consuming(cairnOn("consume", "--json"))),
  "consume-format": perRecord(
    "kcat-consume-format",
    consuming(cairnOn("consume", "--format", FORMAT)),
  ),
  "consume-group": perRecord(
    "kcat-group",
    consumingInGroup((bed, ...rest) =>
      cairnOn("consume", "-g", bed.newName(), "--count", `${GROUP_RECORDS}`)(bed, ...rest),
    ),
  ),
  "kcat-tail": perCall(null, short(kcatOn("-C", ...QUICK_END, "-o", "-10"), 15)),
  tail: perCall("kcat-tail", short(cairnOn("tail"))),
  "empty-node": perCall(
    null,
    short(() => [process.execPath, "-e", "0"], 15),
  ),
  "topics-list": perCall(
    "empty-node",
    short((bed, { flags }) => bed.cairn("topics", "list", ...flags)),
  ),
  grep: perRecord(null, (bed) => {
    const words = ["sh", "-c", 'grep -ci declined "$0"; :', bed.file()];
    return measure([], { calls: 6, records: bed.count }, () => run(words));
  }),
  "console-search": perRecord("grep", searchInConsole),
};
