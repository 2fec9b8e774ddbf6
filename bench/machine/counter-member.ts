// One member of a replicated counter: `node counter-member.js FOLDER OWN_ADDRESS ALL_ADDRESSES`. It answers
// the line "leads", and "command CALLERS MS" or "read CALLERS MS" with a rate and a median in milliseconds.

import { createInterface } from "node:readline";
import { commands, createNode } from "../../src/exports/node.ts";

const [dataDir = "", address = "", all = ""] = process.argv.slice(2);
const addresses = all.split(",");

class Counter {
  sum = 0;

  apply(amount: Uint8Array): number {
    this.sum += amount[0] ?? 0;
    return this.sum;
  }

  snapshot(): Uint8Array {
    return Buffer.from(`${this.sum}`);
  }

  restore(snapshot: Buffer): void {
    this.sum = Number(snapshot.toString());
  }
}

const node = await createNode({
  name: `n${addresses.indexOf(address)}`,
  dataDir,
  address,
  peers: Object.fromEntries(addresses.map((each, nth) => [`n${nth}`, each])),
  machine: commands(new Counter(), {
    codec: { encode: (bytes) => bytes, decode: (bytes) => bytes },
  }),
});
const command = Buffer.alloc(16).fill(1, 0, 1);
const sumOf = ({ sum }: Counter): number => sum;

async function measure(call: () => Promise<number>, callers: number, ms: number): Promise<string> {
  const times: number[] = [];
  const began = performance.now();
  const keepCalling = async (): Promise<void> => {
    for (let start = performance.now(); start - began < ms;) {
      await call();
      const end = performance.now();
      times.push(end - start);
      start = end;
    }
  };
  await Promise.all(Array.from({ length: callers }, keepCalling));
  const rate = (times.length * 1000) / (performance.now() - began);
  return `${rate} ${Float64Array.from(times).sort()[times.length >> 1]}`;
}

for await (const line of createInterface(process.stdin)) {
  const [what, callers, ms] = line.split(" ");
  const call = what === "read" ? () => node.read(sumOf) : () => node.submit(command);
  const answer =
    what === "leads"
      ? node.status().role === "leader"
      : await measure(call, Number(callers), Number(ms));
  process.stdout.write(`${answer}\n`);
}
await node.stop();
