// Real nodes in the test's process, which end with the test.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { onTestFinished } from "vitest";
import { findFreePorts } from "../../src/adapters/sockets/free-ports.ts";
import { createNode, type EmbeddedNode, type StateMachine } from "../../src/exports/node.ts";

export async function startNodes<M extends StateMachine>(count: number, machine: () => M) {
  const folder = mkdtempSync(path.join(tmpdir(), "cairn-embedded-"));
  const addresses = (await findFreePorts(count + 1)).map((port) => `127.0.0.1:${port}`);
  const peers = Object.fromEntries(addresses.slice(0, count).map((each, nth) => [`n${nth}`, each]));
  const started: EmbeddedNode<M>[] = [];
  const notices: string[] = [];
  const warnings: string[] = [];
  onTestFinished(async () => {
    await Promise.all(started.map((node) => node.stop()));
    rmSync(folder, { recursive: true, force: true });
  });
  /** The node after the last one joins. */
  const start = async (nth: number) => {
    const node = await createNode({
      name: `n${nth}`,
      address: addresses[nth] as string,
      dataDir: path.join(folder, `n${nth}`),
      machine: machine(),
      electionTimeoutMs: 400,
      onNotice: ({ what, level, facts }) => {
        notices.push(`n${nth} ${what}`);
        if (level !== "info") warnings.push(`n${nth} ${what}: ${facts["why"]}`);
      },
      ...(nth < count ? { peers } : { join: addresses.slice(0, 1) }),
    });
    started.push(node);
    return node;
  };
  const nodes = await Promise.all(Array.from({ length: count }, (_, nth) => start(nth)));
  return { nodes, start, notices, warnings };
}

export const errorOf = (call: Promise<unknown>) =>
  call.then(
    (result) => ({ result }),
    (error) => error,
  );
