// A read over REST that an open transaction keeps from the end.

import { expect, test } from "vitest";
import { useFolder, useProgram } from "./program.ts";
import { LoneNode } from "./storage/lone-node.ts";

useProgram();
const cwd = useFolder();

test("a read names the open transaction that stops it, and later passes its marker", async () => {
  const node = await LoneNode.start(cwd, "data");
  await node.client.createTopic("t");
  const url = `${node.rest}/topics/t/records?format=text`;
  const read = async (query = "") =>
    (await fetch(url + query, { headers: { accept: "application/json" } })).json();
  await node.append("t", "before", 1);
  await node.client.transaction(async (tx) => {
    await tx.topic("t").append([{ value: "held" }]);
    await node.append("t", "behind", 1);
    const response = await fetch(url);
    expect(await response.json()).toMatchObject({ value: "before-0" });
    const headers = Object.fromEntries(response.headers);
    expect(headers).toMatchObject({ "cairn-end-offset": "3", "cairn-held-offset": "1" });
    const ends = { heldOffset: 1, endOffset: 3 };
    expect(await read()).toMatchObject({ records: [{ offset: 0 }], nextOffset: 1, ...ends });
    expect(await read("&from=2")).toEqual({ records: [], nextOffset: 2, ...ends });
  });
  const records = [{ value: "held" }, { value: "behind-0" }];
  await expect.poll(() => read("&from=1")).toMatchObject({ records, nextOffset: 4, endOffset: 4 });
});
