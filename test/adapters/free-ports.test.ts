import { execFile } from "node:child_process";
import { once } from "node:events";
import { expect, onTestFinished, test } from "vitest";

const MODULE = new URL("../../src/adapters/sockets/free-ports.ts", import.meta.url);

test("processes that have not yet listened on their ports get different ones", async () => {
  // Together they take a fifth of the range, so blocks that were drawn blindly would overlap.
  const program = `const { findFreePorts } = await import("${MODULE}");
    const ports = [];
    while (ports.length < 600) ports.push(...(await findFreePorts(20)));
    console.log(ports.join());
    process.stdin.resume();`;
  const lists = Array.from({ length: 4 }, async () => {
    const child = execFile(process.execPath, ["--input-type=module", "-e", program]);
    onTestFinished(() => void child.kill());
    const [line] = await once(child.stdout as NodeJS.ReadableStream, "data");
    return `${line}`.trim().split(",");
  });
  expect(new Set((await Promise.all(lists)).flat()).size).toBe(2400);
});
