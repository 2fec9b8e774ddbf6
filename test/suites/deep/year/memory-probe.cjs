// Loaded into the agent. On SIGURG it collects all garbage, and prints what is left.

const v8 = require("node:v8");
const { runInNewContext } = require("node:vm");
const { isMainThread } = require("node:worker_threads");

function report() {
  v8.setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc");
  collect();
  collect();
  const { heapUsed, external, rss } = process.memoryUsage();
  // With bytecode and the data of optimized functions.
  const sizes = v8.getHeapCodeStatistics();
  const code = sizes.code_and_metadata_size + sizes.bytecode_and_metadata_size;
  console.log(`memory ${JSON.stringify({ heapUsed, code, external, rss })}`);
}

if (isMainThread) process.on("SIGURG", report);
