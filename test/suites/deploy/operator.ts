// What the tests of the pages for production share: typing commands on a machine, and a bucket.

import { once } from "node:events";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";
import { expect, onTestFinished } from "vitest";
import { quoted } from "../../../src/core/base/encoding/shell-word.ts";
import { serveS3 } from "../../backup/s3-server.ts";
import type { Machine } from "./machines.ts";

/** It does not block this process, which serves the bucket. */
export async function type(machine: Machine, ...blocks: string[]): Promise<string> {
  const shell = machine.start(`bash -e -o pipefail -c ${quoted(blocks.join("\n"))}`);
  // After a failure, an agent in the background keeps the output open.
  const [code] = await once(shell.child, "exit");
  expect(code, shell.output).toBe(0);
  return (await shell.ended).stdout;
}

/** Serves the test's bucket on port 9000 of a machine. Machines share only /dev with this process. */
export async function serveBucketOn(machine: Machine): Promise<void> {
  const { endpoint, store } = await serveS3();
  Object.defineProperty(store, "nowMs", { get: () => Date.now() });
  const port = Number(new URL(endpoint).port);
  const socket = `/dev/shm/cairn-bucket-${process.pid}`;
  const relay = createServer((from) =>
    pipeline(from, connect(port, "127.0.0.1"), from, () => undefined),
  );
  await once(relay.listen(socket), "listening");
  onTestFinished(() => void relay.close());
  const script = `net.createServer((from) => stream.pipeline(from, net.connect("${socket}"), from, () => {}))`;
  await machine.start(`node -e '${script}.listen(9000, () => console.log("open"))'`).says(/open/);
}
