// What a power cut leaves of files that commands and agents write. Every system call is recorded,
// and compared with what the system guarantees: bytes are durable after an fsync of the file, names
// after one of the directory.

import { mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";
import { afterAll, beforeEach, describe, expect, test, vi } from "vitest";

import { makeDirectory, replaceFiles } from "../../../../src/adapters/disk/durable-files.ts";
import { GossipFile } from "../../../../src/adapters/gossip/gossip-file.ts";
import {
  GossipKeyring,
  generateGossipKey,
} from "../../../../src/adapters/gossip/gossip-keyring.ts";
import { writeProfile } from "../../../../src/cli/profile.ts";
import {
  createAuthority,
  createClientCertificate,
} from "../../../../src/cli/security/certificate-authority.ts";

interface Call {
  readonly name: string;
  readonly args: readonly unknown[];
  readonly result: unknown;
}

// This runs before the imports, and changes node:fs for the rest of this file's process.
const calls = vi.hoisted(() => {
  const calls: Call[] = [];
  const fs: Record<string, unknown> = process.getBuiltinModule("node:fs");
  const recorded = ["open", "close", "writeFile", "fsync", "rename"].flatMap((name) => {
    const plain = fs[name] as (...args: unknown[]) => void;
    const sync = fs[`${name}Sync`] as (...args: unknown[]) => unknown;
    const tracedSync = (...args: unknown[]) => {
      const result = sync(...args);
      calls.push({ name, args, result });
      return result;
    };
    const traced = (...args: unknown[]) => {
      const done = args.pop() as (error: unknown, result?: unknown) => void;
      plain(...args, (error: unknown, result: unknown) => {
        if (error === null) calls.push({ name, args, result });
        done(error, result);
      });
    };
    return [
      [name, traced],
      [`${name}Sync`, tracedSync],
    ];
  });
  Object.assign(fs, Object.fromEntries(recorded));
  process.getBuiltinModule("node:module").syncBuiltinESMExports();
  return calls;
});

const folder = mkdtempSync(path.join(tmpdir(), "cairn-durable-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
beforeEach(() => void calls.splice(0));

/** What a power cut could undo or tear of what was called so far; empty when nothing. */
function atRisk(): string[] {
  const opened = new Map<unknown, string>();
  const unsyncedBytes = new Set<string>();
  const unsyncedNames = new Map<string, string>();
  const torn: string[] = [];
  for (const { name, args, result } of calls) {
    const [first, second] = args;
    if (name === "open") {
      opened.set(result, String(first));
      if (second !== "r") unsyncedNames.set(String(first), path.dirname(String(first)));
    } else if (name === "close") opened.delete(first);
    else if (name === "writeFile") unsyncedBytes.add(opened.get(first) ?? String(first));
    else if (name === "fsync") {
      const file = opened.get(first) ?? "";
      unsyncedBytes.delete(file);
      for (const [named, directory] of unsyncedNames) {
        if (directory === file) unsyncedNames.delete(named);
      }
    } else {
      if (unsyncedBytes.has(String(first))) torn.push(String(second));
      unsyncedNames.delete(String(first));
      unsyncedNames.set(String(second), path.dirname(String(second)));
    }
  }
  return [...torn, ...unsyncedBytes, ...unsyncedNames.keys()].map((file) => path.basename(file));
}

/** Files that were written under the name by which they are found. */
const writtenInPlace = (): string[] =>
  calls
    .filter(({ name, args }) => name === "open" && args[1] !== "r")
    .map(({ args }) => path.basename(String(args[0])))
    .filter((name) => !name.endsWith(".new"));

const writers: Readonly<Record<string, () => Promise<unknown>>> = {
  "an authority": () => createAuthority(path.join(folder, "certs"), "a CA"),
  "a certificate in the place of an older one": async () => {
    const authority = await createAuthority(path.join(folder, "renewed"), "a CA");
    await createClientCertificate(authority, path.join(folder, "renewed"), "ann");
    await createClientCertificate(authority, path.join(folder, "renewed"), "ann", { renew: true });
  },
  "the keys of gossip": async () => {
    const file = path.join(folder, "keyring.json");
    writeFileSync(file, JSON.stringify([generateGossipKey()]));
    calls.splice(0);
    GossipKeyring.open(file).install(generateGossipKey());
  },
  "what a member remembers": async () => {
    const memory = new GossipFile(path.join(folder, ".gossip"), { notice: () => undefined });
    memory.keep({ incarnation: 1, clocks: [1, 1, 1], members: [] } as never);
    await memory.settled();
  },
  "a profile": () => {
    const profile = { addresses: { n1: "127.0.0.1:8400" }, ca: "ca.pem", subjects: {}, as: "root" };
    return writeProfile(path.join(folder, ".cairn", "profile.yaml"), profile);
  },
};

describe("after a power cut there is the old file or the new one", () => {
  for (const [what, write] of Object.entries(writers)) {
    test(`${what}: and the new one once the call has returned`, async () => {
      await write();
      expect(calls.filter(({ name }) => name === "rename").length).toBeGreaterThan(0);
      expect([atRisk(), writtenInPlace()]).toEqual([[], []]);
    });
  }

  test("the observer finds a file that is renamed without a sync, and one without its name", () => {
    const call = (name: string, args: unknown[], result?: unknown) =>
      calls.push({ name, args, result });
    call("open", ["/d/a.new", "wx"], 7);
    call("writeFile", [7, "text"]);
    call("rename", ["/d/a.new", "/d/a"]);
    expect(atRisk()).toEqual(["a", "a.new", "a"]);
  });
});

describe("a file that is replaced", () => {
  test("keeps its mode, and the link that points to it", async () => {
    const directory = path.join(folder, "linked");
    await makeDirectory(directory);
    const [file, link] = [path.join(directory, "file"), path.join(directory, "link")];
    writeFileSync(file, "old", { mode: 0o640 });
    symlinkSync("file", link);
    await replaceFiles({ file: link, content: "new", mode: 0o600 });
    expect(readFileSync(file, "utf8")).toBe("new");
    expect(statSync(file).mode & 0o777).toBe(0o640);
  });
});
