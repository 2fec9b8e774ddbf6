// A user with the name of a role would have its rights without any rule that says so.

import { expect, test } from "vitest";
import {
  DEFAULT_MODEL,
  openCasbinAuthorizer,
} from "../../../src/adapters/access/casbin-authorizer.ts";
import { Sasl } from "../../../src/adapters/kafka/sasl.ts";
import { deriveCredential } from "../../../src/adapters/kafka/users.ts";
import { Access } from "../../../src/api/service/access.ts";
import { runUsersAdd } from "../../../src/cli/security/users.ts";

const POLICY = "p, root, *, admin\np, readers, *, consume\ng, ann, readers\ng, ann, root";

test.each([
  ["ann", { kind: "accepted" }],
  ["root", { kind: "accepted" }],
  ["service:billing", { kind: "accepted" }],
  ["readers", { kind: "refused", why: "the user has the name of a role" }],
  ["role:future", { kind: "refused", why: "the user has the name of a role" }],
])("the login of %s with the right password", async (user, expected) => {
  const authorizer = await openCasbinAuthorizer(
    { file: "model", text: DEFAULT_MODEL },
    { file: "policy", text: POLICY },
  );
  const access = new Access(authorizer, { notice: () => undefined }, null);
  const users = new Map([
    [user, { "SCRAM-SHA-256": await deriveCredential("SCRAM-SHA-256", "secret") }],
  ]);
  const sasl = new Sasl(
    () => users,
    (name) => access.isRole(name),
  );
  expect(await sasl.begin("PLAIN", "")(Buffer.from(`\0${user}\0secret`))).toMatchObject(expected);
});

test("cairn users add refuses the name of a role", async () => {
  await expect(runUsersAdd("role:reader", { file: "unused" })).rejects.toThrow("name of a role");
});
