// Fills the compile cache that NODE_COMPILE_CACHE names, by running an agent until it serves:
//
//   node fill-compile-cache.mjs MAIN_FILE
//
// V8 uses the cache only with the same Node.js, the same flags and the same kind of processor.
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import path from "node:path";

const probes = [0, 1, 2].map(() => createServer().listen(0, "127.0.0.1"));
await Promise.all(probes.map((probe) => once(probe, "listening")));
const [rpc, kafka, metrics] = probes.map((probe) => probe.address().port);
await Promise.all(probes.map((probe) => once(probe.close(), "close")));

const folder = mkdtempSync(path.join(tmpdir(), "cairn-cache-"));
// The image's default command, which loads the most.
const words = ["kafka-start", "--or-agent"];
const env = {
  ...process.env,
  CAIRN_DATA_DIR: path.join(folder, "data"),
  CAIRN_NODE_NAME: "n1",
  CAIRN_BOOTSTRAP: "true",
  CAIRN_ALLOW_EVERYONE: "true",
  CAIRN_RPC_PORT: `${rpc}`,
  CAIRN_KAFKA_ADDR: `127.0.0.1:${kafka}`,
  CAIRN_KAFKA_PLAINTEXT: "true",
  CAIRN_METRICS_ADDR: `127.0.0.1:${metrics}`,
};
const agent = fork(process.argv[2], words, { env, stdio: ["ignore", "ignore", "inherit", "ipc"] });
agent.once("message", () => agent.kill());
const [code] = await once(agent, "exit");
rmSync(folder, { recursive: true });
process.exitCode = code ?? 1;
