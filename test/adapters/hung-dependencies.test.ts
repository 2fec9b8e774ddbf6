// A folder, a name server or a store that hangs harms only what needs it, and a slow one still works.

import { execFileSync } from "node:child_process";
import dns from "node:dns";
import { closeSync, openSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import path from "node:path";
import { afterEach, expect, test, vi } from "vitest";
import { FolderStore } from "../../src/adapters/object-store/folder-store.ts";
import { OffloadStore } from "../../src/adapters/object-store/offload-store.ts";
import { SilenceLimit } from "../../src/adapters/object-store/silence-limit.ts";
import { addressesOf } from "../../src/adapters/sockets/name-lookups.ts";
import { temporaryFolder } from "../cli/temporary.ts";

const folder = temporaryFolder();

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

test("reads of a hung folder leave threads for other files, and resume with the folder", async () => {
  const [pipe, file] = [path.join(folder, "pipe"), path.join(folder, "file")];
  execFileSync("mkfifo", [pipe]);
  writeFileSync(file, "x");
  const get = (name: string, readSilenceMs: number) =>
    new OffloadStore(new FolderStore(folder), { readSilenceMs }).perform({
      kind: "get",
      name,
      keyId: "",
      position: 0,
      length: 1,
    });
  for (const result of await Promise.all(Array.from({ length: 8 }, () => get("pipe", 5))))
    expect(result).toMatchObject({ reason: "unavailable" });
  expect(await readFile(file, "utf8")).toBe("x");
  const writer = openSync(pipe, "r+");
  expect(await get("file", 10_000)).toMatchObject({ kind: "read" });
  closeSync(writer);
});

test("a hung lookup holds one thread, and known names keep their addresses", async () => {
  vi.useFakeTimers();
  const calls: ((error: object | null, found?: object) => void)[] = [];
  vi.spyOn(dns, "lookup").mockImplementation(
    (...args: unknown[]) => void calls.push(args.at(-1) as never),
  );
  const answer = (code: string | null, found?: object) => {
    calls.shift()?.(code === null ? null : { code }, found);
    return vi.advanceTimersByTimeAsync(0);
  };
  const ask = (name: string) => addressesOf(name).catch(({ code }) => code);
  const found = [{ address: "127.0.0.2", family: 4 }];
  await Promise.all([ask("peer.test"), answer(null, found)]);
  const hung = Promise.all([ask("store.test"), ask("store.test")]);
  const known = ask("peer.test");
  await vi.advanceTimersByTimeAsync(1000);
  expect([await known, calls.length]).toEqual([found, 1]);
  await answer("EAI_AGAIN");
  expect(await hung).toEqual(["EAI_AGAIN", "EAI_AGAIN"]);
  expect((await Promise.all([ask("peer.test"), answer("EAI_AGAIN")]))[0]).toEqual(found);
  expect((await Promise.all([ask("peer.test"), answer("ENOTFOUND")]))[0]).toBe("ENOTFOUND");
});

test("the limit of silence grows for a slow store, shrinks again, and ends a trickle", async () => {
  vi.useFakeTimers();
  const limit = new SilenceLimit("it", 3000);
  const transfer = async (parts: number, everyMs: number, bytes = 8000) => {
    const result = limit
      .run(new AbortController().signal, async ({ moved }) => {
        for (let part = 0; part < parts; part++) {
          await new Promise((resolve) => setTimeout(resolve, everyMs));
          moved(bytes);
        }
        return "done";
      })
      .catch(({ message }) => message);
    await vi.advanceTimersByTimeAsync(parts * everyMs);
    return result;
  };
  expect(await transfer(30, 2000)).toBe("done");
  expect(await transfer(1, 7000)).toBe("it was silent for 4000 ms");
  for (let nth = 0; nth < 5; nth++) expect(await transfer(1, 7000)).toBe("done");
  for (let nth = 0; nth < 40; nth++) await transfer(1, 10);
  expect(await transfer(10, 1000, 1)).toBe("it was silent for 3000 ms");
});
