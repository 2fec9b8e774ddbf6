// Wrong passwords keep no other client from logging in.

import { expect, test } from "vitest";
import { Sasl } from "../../../src/adapters/kafka/sasl.ts";
import { deriveCredential, type ScramCredentials } from "../../../src/adapters/kafka/users.ts";

async function saslWith(...names: string[]) {
  const users = new Map<string, ScramCredentials>();
  for (const name of names)
    users.set(name, {
      "SCRAM-SHA-512": await deriveCredential("SCRAM-SHA-512", "right", undefined, 1),
    });
  return {
    users,
    sasl: new Sasl(
      () => users,
      () => false,
    ),
  };
}

test("a first login passes the wrong passwords of other addresses, and stays known", async () => {
  const { sasl } = await saslWith("ann");
  const guess = (round: number) =>
    Array.from({ length: 1100 }, (_, n) => sasl.verify("ann", `${round} ${n}`, `host ${n % 5}`));
  const guesses = guess(0);
  expect(guesses.at(-1)).toEqual({ kind: "busy" });
  expect(await sasl.verify("ann", "right", "home")).toMatchObject({ kind: "accepted" });
  // The queue is still nearly full, so that login did not wait for it.
  expect(guess(1).filter((step) => step instanceof Promise).length).toBeLessThan(10);
  await Promise.all(guesses);
  for (const round of [2, 3, 4, 5, 6]) await Promise.all(guess(round));
  expect(sasl.verify("ann", "right", "home")).toMatchObject({ kind: "accepted" });
});

test("a remembered password fits neither another user nor a removed one", async () => {
  const { sasl, users } = await saslWith("ann");
  await sasl.verify("ann", "right", "");
  expect(await sasl.verify("bob", "right", "")).toMatchObject({ kind: "refused", user: null });
  users.clear();
  expect(await sasl.verify("ann", "right", "")).toMatchObject({ kind: "refused" });
});

test("a password that changes while it is being hashed does not log in", async () => {
  const { sasl, users } = await saslWith("ann");
  const next = await deriveCredential("SCRAM-SHA-512", "new", undefined, 1);
  const step = sasl.verify("ann", "right", "");
  users.set("ann", { "SCRAM-SHA-512": next });
  expect(await step).toMatchObject({ kind: "refused" });
});
