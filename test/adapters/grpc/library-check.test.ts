import { createRequire } from "node:module";
import { Server } from "@grpc/grpc-js";
import { expect, onTestFinished, test, vi } from "vitest";
import { checkGrpcLibrary, TESTED_GRPC_VERSION } from "../../../src/adapters/grpc/library-check.ts";
import { startCluster } from "../../../src/exports/testing.ts";

const require = createRequire(import.meta.url);

function replace(owner: object, name: string, by: (...args: never[]) => unknown) {
  const spy = vi.spyOn(owner as Record<string, typeof by>, name).mockImplementation(by);
  onTestFinished(() => spy.mockRestore());
}

test("the installed grpc-js passes, and is the version that the refusal names", () => {
  expect(checkGrpcLibrary).not.toThrow();
  expect(require("@grpc/grpc-js/package.json").version).toBe(TESTED_GRPC_VERSION);
});

test("a node refuses to start if calls would bypass the check of passwords", async () => {
  replace(Server.prototype, "_setupHandlers", () => undefined);
  await expect(startCluster({ nodes: 1 })).rejects.toThrow(
    /_streamHandler is not called\sVersion 1\.14\.\d+ works/,
  );
});

test("a grpc-js that counts the calls of a connection in another way is refused", () => {
  replace(Server.prototype, "_streamHandler", () => undefined);
  expect(checkGrpcLibrary).toThrow("server.onStreamOpened is not called");
});
