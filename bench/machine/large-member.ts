// One member whose machine is a Map of texts, which it saves in pieces:
// `node large-member.js FOLDER OWN_ADDRESS ALL_ADDRESSES`. large-machine.ts gives it its lines.

import { monitorEventLoopDelay } from "node:perf_hooks";
import { createInterface } from "node:readline";
import { commands, createNode, type SnapshotPieces } from "../../src/exports/node.ts";

const [dataDir = "", address = "", all = ""] = process.argv.slice(2);
const addresses = all.split(",");
const ROW_BYTES = 1024;
const PIECE_ROWS = 256;

class Texts {
  rows = new Map<number, string>();

  /** A number adds that many rows. A text only fills the log. */
  apply(command: number | string): void {
    if (typeof command === "string") return;
    for (let left = command; left > 0; left--)
      this.rows.set(this.rows.size, Buffer.alloc(ROW_BYTES, `${this.rows.size} `).toString());
  }

  snapshot(): SnapshotPieces {
    const texts = [...this.rows.values()];
    return function* () {
      for (let at = 0; at === 0 || at < texts.length; at += PIECE_ROWS)
        yield Buffer.from(JSON.stringify(texts.slice(at, at + PIECE_ROWS)));
    };
  }

  restore(first: Buffer): void {
    this.rows = new Map();
    this.restorePiece(first);
  }

  restorePiece(piece: Buffer): void {
    for (const text of JSON.parse(piece.toString())) this.rows.set(this.rows.size, text);
  }
}

const delays = monitorEventLoopDelay({ resolution: 1 });
delays.enable();
const node = await createNode({
  name: `n${addresses.indexOf(address)}`,
  dataDir,
  address,
  peers: Object.fromEntries(addresses.map((each, nth) => [`n${nth}`, each])),
  machine: commands(new Texts()),
});

const ANSWERS: Readonly<Record<string, (count: number) => unknown>> = {
  leads: () => node.status().role === "leader",
  term: () => node.status().term,
  logBytes: () => node.status().disk.storeBytes,
  rows: () => node.read(({ rows }) => rows.size, { timeoutMs: 300_000 }),
  async grow(rows) {
    for (let left = rows; left > 0; left -= 1024) await node.submit(Math.min(left, 1024));
  },
  async fill(megabytes) {
    for (let left = 4 * megabytes; left > 0; left--) await node.submit("x".repeat(250_000));
  },
  async trim() {
    const topic = node.client.topic("cairn-commands");
    await topic.trim(await topic.checkTail());
  },
  /** The longest step since the last such line, and the most memory since the start. */
  cost() {
    const longestMs = delays.max / 1e6;
    delays.reset();
    return `${longestMs} ${1024 * process.resourceUsage().maxRSS}`;
  },
};

for await (const line of createInterface(process.stdin)) {
  const [what = "", count] = line.split(" ");
  process.stdout.write(`${await ANSWERS[what]?.(Number(count))}\n`);
}
await node.stop();
