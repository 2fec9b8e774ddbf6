// The checker of crash images must notice a recovery that reports what is not durable.
import { expect, onTestFinished, test, vi } from "vitest";
import { Prng } from "../../../../src/core/base/prng.ts";
import { OPTIONS } from "../driver.ts";
import { FakeDisk } from "../fake-disk.ts";
import { Enumeration } from "./crash-enumeration.ts";
import { Workload } from "./crash-workload.ts";

test("a recovery that does not fsync its files fails the check", () => {
  const { submit } = FakeDisk.prototype;
  const spy = vi.spyOn(FakeDisk.prototype, "submit");
  onTestFinished(() => spy.mockRestore());
  spy.mockImplementation(function (this: FakeDisk, operation) {
    submit.call(this, operation.kind === "sync" ? { ...operation, kind: "size" } : operation);
  });
  const enumeration = new Enumeration("1", OPTIONS, { everyMax: 2, drawn: 0 });
  const open = () => new Workload(OPTIONS, ([first = ""]) => first, enumeration, new Prng("1"));
  expect(open).toThrow("not durable");
});
