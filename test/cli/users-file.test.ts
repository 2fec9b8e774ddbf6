// The file of users with passwords, as editors leave it.

import { chmodSync, statSync, writeFileSync } from "node:fs";
import { expect, test } from "vitest";
import { credentialsOf, formatUsers, parseUsers } from "../../src/adapters/kafka/users.ts";
import { runUsersRemove } from "../../src/cli/security/users.ts";
import { useFolder } from "../suites/e2e/program.ts";

test.each(["\n", "\r\n", "\r"])("lines may end with %j", async (end) => {
  const users = new Map([["ann", await credentialsOf("secret")]]);
  expect(parseUsers(formatUsers(users).replaceAll("\n", end))).toEqual(users);
});

const folder = useFolder();

test("the agent can still read the file after a change", async () => {
  const file = `${folder}/users.txt`;
  writeFileSync(file, formatUsers(new Map([["ann", await credentialsOf("secret")]])));
  chmodSync(file, 0o644);
  await runUsersRemove("ann", { file });
  expect(statSync(file).mode & 0o777).toBe(0o644);
});
