// Maps the index file given as its argument, writes into the memory, flushes, releases the mapping,
// writes again, prints "written" and waits to be killed.

import { closeSync, openSync } from "node:fs";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

import { chooseIndex } from "../../../src/adapters/disk/index-maps.ts";

const file = process.argv[2] ?? "";
const { maps } = chooseIndex("mmap");
const fd = openSync(file, "r+");
const view = await maps.map("index", fd, Number(process.argv[3]));
view.set([1, 2, 3]);
await maps.flush("index", fd);
closeSync(fd);
maps.unmap("index");
setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;
for (let round = 0; round < 5; round++) {
  collect();
  await new Promise((resolve) => setImmediate(resolve));
}
// The view alone keeps the mapping: were it gone, this would be a segmentation fault.
view.set([4, 5, 6], view.length - 3);
console.log("written");
process.stdin.resume();
