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
  // V8 keeps bytecode and the data of optimized functions in its trusted spaces.
  const code = v8
    .getHeapSpaceStatistics()
    .filter(({ space_name: name }) => /code|trusted/.test(name))
    .reduce((sum, { space_used_size: bytes }) => sum + bytes, 0);
  console.log(`memory ${JSON.stringify({ heapUsed, code, external, rss })}`);
}

if (isMainThread) process.on("SIGURG", report);
