// A session and a transaction have different timeouts, so either can expire without the other.

import { expect, test } from "vitest";
import { PASSED, useShop } from "./shop.ts";

const sweep = useShop();
const check = "./run check.py events lost twice";
const BATCH_WORKER = `'${process.execPath}' '${import.meta.dirname}/batch-worker.mjs'`;
const once = (fault: string) => ["--fault", fault, "--tries", "1"];
const failsWith = (text: string) => ({
  verdict: "failed",
  failures: [{ faults: [expect.any(String)], check: [expect.stringContaining(text)] }],
});

test("an open transaction outlives the session, unless the pause is long", async (context) => {
  const pause = (kind: string, flag = "") =>
    sweep(
      context,
      { service: `${BATCH_WORKER} ${flag}`, check },
      ...once(`${kind}@before-append:events#3`),
    );
  expect(await pause("pause")).toMatchObject(failsWith("repeated"));
  expect(await pause("long-pause")).toMatchObject(PASSED);
  expect(await pause("pause", "--fixed")).toMatchObject(PASSED);
});

test("a transaction expires while the session lives", async (context) => {
  const commands = { service: "./run transactions.py", check };
  const result = await sweep(context, commands, "--kinds", "transaction-timeout");
  expect(result).toMatchObject(failsWith("lost"));
});

test("a right transactional worker passes whichever expires", async (context) => {
  const commands = { service: "./run transactions.py --fixed", check };
  const kinds = "pause,long-pause,cut-off,transaction-timeout";
  const struck = { "long-pause": 2, "transaction-timeout": 2 };
  const result = await sweep(context, commands, "--kinds", kinds);
  expect(result).toMatchObject({ ...PASSED, struck, warnings: [] });
});
