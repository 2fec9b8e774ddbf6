// A node inside this process (`cairnlog/node`): alone, with certificates, over restarts, and with
// invalid options.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { Worker } from "node:worker_threads";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { findFreePorts } from "../../../src/adapters/sockets/free-ports.ts";
import {
  createNodeCertificate,
  openAuthority,
} from "../../../src/cli/security/certificate-authority.ts";
import { rulesOf } from "../../../src/cli/security/rule-flags.ts";
import { connect } from "../../../src/client/client.ts";
import {
  type CreateNodeOptions,
  createNode,
  decodeBatch,
  type EmbeddedNode,
  type EntryHead,
  type FrozenBytes,
  type StateMachine,
} from "../../../src/exports/node.ts";
import { type Pems, TestCertificates } from "../../api/service/test-certificates.ts";
import { naming } from "../../naming.ts";

/** Remembers all texts. */
class Facts implements StateMachine {
  text: string[] = [];

  apply(_head: EntryHead, body: FrozenBytes): void {
    for (const { value } of decodeBatch(body) ?? []) {
      this.text.push(Buffer.from(value).toString());
    }
  }

  snapshot(): Uint8Array {
    return Buffer.from(JSON.stringify(this.text));
  }

  restore(snapshot: FrozenBytes): void {
    this.text = JSON.parse(Buffer.from(snapshot).toString()) as string[];
  }
}

let folder = "";
let certificates: TestCertificates;
let address = "";

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "cairn-embedded-"));
  certificates = await TestCertificates.create();
  const [port] = await findFreePorts(1);
  address = `127.0.0.1:${port}`;
});

afterAll(() => {
  rmSync(folder, { recursive: true, force: true });
  certificates.remove();
});

function optionsOf(given: Partial<CreateNodeOptions> = {}): CreateNodeOptions {
  const peers = { solo: address };
  const dataDir = join(folder, "solo");
  return { name: "solo", dataDir, address, peers, electionTimeoutMs: 100, ...given };
}

async function withNode(given: Partial<CreateNodeOptions>, use: (node: EmbeddedNode) => unknown) {
  const node = await createNode(optionsOf(given));
  try {
    await use(node);
  } finally {
    expect(await node.stop()).toEqual({ kind: "clean" });
    expect(await node.stopped).toEqual({ kind: "clean" });
  }
}

describe("an embedded node", () => {
  test("applies what it appended, and all of it again after a restart", async () => {
    const machine = new Facts();
    await withNode({ machine }, async (node) => {
      expect((await node.append([{ value: "one" }, { value: "two" }])).offset).toBe(0);
      expect((await node.append([{ value: "three" }])).offset).toBe(2);
      await node.linearizable();
      expect(node.machine).toBe(machine);
      expect(machine.text).toEqual(["one", "two", "three"]);
      expect(node.status()).toMatchObject({ role: "leader", endOffset: 3 });
    });
    const again = new Facts();
    await withNode({ machine: again }, async (node) => {
      await node.linearizable();
      expect(again.text).toEqual(["one", "two", "three"]);
      expect(node.appliedEndOffset).toBe(3);
    });
  });

  test("reports the end of the log without a machine", async () => {
    const dataDir = join(folder, "bare");
    await withNode({ dataDir }, async (node) => {
      await node.append([{ value: "one" }]);
      await node.linearizable();
      expect(node.appliedEndOffset).toBe(1);
    });
  });

  test("serves only clients with certificates of its authority", async () => {
    const { directory } = certificates;
    const authority = await openAuthority(directory);
    await createNodeCertificate(authority, directory, "solo", ["127.0.0.1"]);
    const server: Pems = await certificates.server();
    const [peer, reader] = [certificates.pemsOf("solo"), await certificates.client("reader")];
    const dataDir = join(folder, "secure");
    await expect(
      withNode({ dataDir, tls: { server: reader, peer } }, async () => {}),
    ).rejects.toThrow("allowEveryone");
    await withNode({ dataDir, tls: { server, peer }, allowEveryone: true }, async (node) => {
      await node.append([{ value: "by itself" }]);
      const theirs = connect({ addresses: [address], credentials: reader });
      expect((await theirs.append([{ value: "by another" }])).offset).toBe(1);
      theirs.close();
      const anybody = connect({ addresses: [address], timeoutMs: 500 });
      await expect(anybody.append([{ value: "no" }])).rejects.toThrow();
      anybody.close();
    });
  });

  test("with certificates, allows other clients only what the log's rules do", async () => {
    const { directory } = certificates;
    const authority = await openAuthority(directory);
    await createNodeCertificate(authority, directory, "solo", ["127.0.0.1"], { renew: true });
    const [own, credentials] = [certificates.pemsOf("solo"), await certificates.client("shop")];
    await withNode(
      { dataDir: join(folder, "rules"), tls: { server: own, peer: own } },
      async (node) => {
        await node.client.createTopic("orders");
        await using shop = connect({ addresses: [address], credentials });
        const append = () => shop.topic("orders").append([{ value: "a" }]);
        await expect(append()).rejects.toMatchObject({ code: "permission-denied" });
        const addRules = rulesOf("shop", "allow", { producer: true, topic: ["orders"] });
        await node.client.changeAccess({ act: "enable" });
        await node.client.changeAccess({ addRules });
        expect(await append()).toHaveLength(1);
      },
    );
  });

  test("ends a linearizable read at its timeout when a majority is away", async () => {
    const [other] = await findFreePorts(1);
    const peers = { solo: address, zoe: `127.0.0.1:${other}` };
    const dataDir = join(folder, "pair");
    await withNode({ dataDir, peers }, async (node) => {
      const late = node.linearizable({ timeoutMs: 50 });
      await expect(late).rejects.toMatchObject({ code: "deadline-exceeded" });
      const stopped = new AbortController();
      const cancelled = node.linearizable({ signal: stopped.signal });
      stopped.abort();
      await expect(cancelled).rejects.toMatchObject({ code: "cancelled" });
    });
  });

  test("releases its directory and port if it cannot be created", async () => {
    await withNode({}, async () => {
      await expect(createNode(optionsOf())).rejects.toThrow("is in use");
      const elsewhere = optionsOf({ dataDir: join(folder, "elsewhere") });
      await expect(createNode(elsewhere)).rejects.toThrow("EADDRINUSE");
    });
    await withNode({ dataDir: join(folder, "elsewhere") }, (node) => {
      expect(node.status().state).toBe("serving");
    });
  });

  test.each([
    [{ peers: { solo: "10.0.0.1:1" }, address: "10.0.0.1:1" }, /loopback.*give tls/],
    [{ address: "127.0.0.1" }, /address: expected host:port/],
    [{ address: "127.0.0.1:1" }, /address: 127.0.0.1:1, but in peers/],
    [{ name: "other" }, /peers: expected addresses by name that include its own: \{ other:/],
    [{ electionTimeoutMs: -1 }, /election-timeout-ms: /],
  ])("refuses %j", async (given, why) => {
    await expect(createNode(optionsOf(given))).rejects.toThrow(why);
  });
});

describe("a machine that fails", () => {
  /** In a process of its own, which logs uncaught exceptions and goes on, as error trackers do. */
  async function run(machine: string): Promise<string> {
    const entry = pathToFileURL(
      join(import.meta.dirname, "../../../dist/src/exports/node.js"),
    ).href;
    const options = JSON.stringify(optionsOf({ dataDir: join(folder, "failing") }));
    const program = `
      import { createNode } from ${JSON.stringify(entry)};
      process.on("uncaughtException", ({ message }) => console.log("uncaught:", message));
      const sound = { apply() {}, snapshot: () => new Uint8Array(0), restore() {} };
      const machine = { ...sound, ...${machine} };
      const node = await createNode({ ...${options}, machine });
      const appended = node.append([{ value: "a" }]).catch(() => undefined);
      console.log(JSON.stringify(await node.stopped));
      await appended;
      await node.linearizable().catch(({ code }) => console.log("linearizable:", code));
      process.exit(0);`;
    const args = ["--input-type=module", "-e", program];
    const { stdout } = await promisify(execFile)(process.execPath, args);
    return stdout;
  }

  test("stops its node, even if the process survives the exception", async () => {
    const said = await run(`{ apply() { throw new Error("cannot apply") } }`);
    expect(said).toEqual(naming('"kind":"failed"', "cannot apply"));
    expect(said).toContain("uncaught: cannot apply");
    expect(said).toContain("linearizable: closed");
  });

  test("prevents the start of its node if it cannot read its checkpoint", async () => {
    const dataDir = join(folder, "checkpointed");
    const sound = { apply: () => undefined, snapshot: () => new Uint8Array(8) };
    const options = { dataDir, machine: { ...sound, restore: () => undefined } };
    await withNode(options, async (node) => {
      const value = new Uint8Array(1_000_000);
      for (let batch = 0; batch < 18; batch++) {
        await node.append([{ value }, { value }, { value }, { value }]);
      }
      await node.linearizable();
    });
    const restore = () => {
      throw new Error("a checkpoint of version 1");
    };
    const made = createNode(optionsOf({ ...options, machine: { ...sound, restore } }));
    await expect(made).rejects.toThrow("failed in restore: a checkpoint of version 1");
  });

  test("is refused if it lacks a method", async () => {
    const machine = { apply: () => undefined } as unknown as StateMachine;
    const made = createNode(optionsOf({ machine }));
    await expect(made).rejects.toThrow(/method.*snapshot/);
  });
});

test("a thread whose busy node has stopped can be terminated", { timeout: 120_000 }, async () => {
  const library = new URL("../../../dist/bundle/library/node.js", import.meta.url);
  const source = `
    const { parentPort, workerData } = require("node:worker_threads");
    import(${JSON.stringify(library)}).then(async ({ createNode }) => {
      const node = await createNode(workerData);
      const append = () => node.append([{ value: "a" }]);
      const { offset } = await append();
      (async () => { for (;;) await append(); })().catch(() => undefined);
      parentPort.postMessage([offset, await node.stop()]);
      setInterval(() => undefined, 1000);
    });`;
  const workerData = optionsOf({ dataDir: join(folder, "threads") });
  for (let nth = 0; nth < 5; nth++) {
    const thread = new Worker(source, { eval: true, workerData });
    const [[offset, how]] = await once(thread, "message");
    await thread.terminate();
    expect([offset >= nth, how]).toEqual([true, { kind: "clean" }]);
  }
});
