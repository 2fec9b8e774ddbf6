// Starts a single node of the installed package, inside the guest.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { connect } from "/job/prefix/lib/node_modules/cairnlog/dist/bundle/library/client.js";

/** The emulated CPU is slow. */
const AGENT_TIMEOUTS = "--election-timeout-ms=3s --limits=request-ms=2m,first-byte-ms=2m";
const CLIENT_TIMEOUTS = { timeoutMs: 240_000, attemptTimeoutMs: 60_000 };

/** `events` collects the agent's log. The agent ends with this program. */
export async function startNode({ dataDir, port, segmentBytes }) {
  const line = `agent --bootstrap --allow-everyone --data-dir=${dataDir} --rpc-port=${port} --segment-bytes=${segmentBytes} ${AGENT_TIMEOUTS}`;
  const agent = spawn("/job/prefix/bin/cairn", line.split(" "), {
    stdio: ["ignore", "pipe", "inherit"],
  });
  process.on("exit", () => agent.kill("SIGKILL"));
  const events = [];
  await new Promise((resolve, reject) => {
    agent.on("exit", (code) => reject(new Error(`${dataDir}: the agent has exited with ${code}`)));
    createInterface(agent.stdout).on("line", (text) => {
      const event = JSON.parse(text);
      events.push(event);
      if (event.level !== "info") say(`${dataDir}: ${event.msg} ${event.why ?? ""}`);
      if (event.msg === "became-leader") resolve();
    });
  });
  return {
    agent,
    events,
    client: connect({ addresses: [`127.0.0.1:${port}`], ...CLIENT_TIMEOUTS }),
  };
}

export function say(line) {
  process.stdout.write(`${line}\n`);
}
