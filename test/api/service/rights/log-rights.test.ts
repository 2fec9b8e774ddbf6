// Decisions by the policy and the log together, on a member whose clock and leader the test controls.

import { expect, test } from "vitest";
import { Sasl } from "../../../../src/adapters/kafka/sasl.ts";
import { deriveCredential } from "../../../../src/adapters/kafka/users.ts";
import {
  ACCESS,
  Access,
  BACKUP,
  DESCRIBE,
  GRANT,
  type Need,
  needOf,
} from "../../../../src/api/service/access.ts";
import { Caller } from "../../../../src/api/service/caller.ts";
import type { NodeRequests } from "../../../../src/api/service/node-requests.ts";
import { RightRequests } from "../../../../src/api/service/requests/rights.ts";
import { RightsLease } from "../../../../src/api/service/rights/lease.ts";
import {
  validateCredential,
  validateNewRule,
} from "../../../../src/api/service/rights/validation.ts";
import { Slices } from "../../../../src/api/service/slices.ts";
import {
  type Instant,
  type LogIndex,
  millis,
  type Term,
  type WallMs,
} from "../../../../src/core/base/ids.ts";
import { withoutPauses } from "../../../../src/core/base/steps.ts";
import { type AccessChange, NO_CHANGE } from "../../../../src/core/entries/access.ts";
import {
  controlDraft,
  decodeControl,
  encodeControl,
} from "../../../../src/core/entries/control.ts";
import { headOf } from "../../../../src/core/entries/entry.ts";
import type { NodeStatus } from "../../../../src/core/ports/client-requests.ts";
import {
  type AccessCheckpoint,
  decodeAccess,
  encodeAccess,
  RULES_MAX,
} from "../../../../src/core/state/access.ts";
import { State } from "../../../../src/core/state/state.ts";
import { overTls, rule } from "../rules.ts";

const keys = await deriveCredential("SCRAM-SHA-256", "secret");
const ANN = {
  user: "ann",
  mechanism: "SCRAM-SHA-256",
  iterations: keys.iterations,
  salt: keys.salt.toString("hex"),
  storedKey: keys.storedKey.toString("hex"),
  serverKey: keys.serverKey.toString("hex"),
} as const;

/** The policy gives everything to root, and all but `grant` to boss. */
async function memberWith(...rules: string[]) {
  const state = State.empty(10);
  const world = { role: "follower", ms: 0, hasLeader: true, lag: 0, reads: 0 };
  const commit = () => state.commit(state.end.index, () => undefined);
  const put = (control: Parameters<typeof controlDraft>[0]) => {
    expect(decodeControl(control.kind, encodeControl(control))).toEqual(control);
    state.append(
      headOf(
        controlDraft(control, 0 as WallMs),
        (state.end.index + 1) as LogIndex,
        1 as Term,
        state.end,
      ),
    );
  };
  const append = (parts: Partial<AccessChange>) =>
    put({ kind: "access", change: { ...NO_CHANGE, ...parts } });
  const lease = new RightsLease({
    clock: { now: () => millis(world.ms) as number as Instant },
    views: () => state.access,
    status: () =>
      ({
        role: world.role,
        leader: "n1",
        commitIndex: 9,
        lastIndex: 9,
        members: [world],
      }) as unknown as NodeStatus,
    async catchUp() {
      world.reads++;
      if (world.hasLeader) commit();
      return world.hasLeader;
    },
  });
  const policy = {
    isPolicy: true,
    allows: (subject: string, _: string, action: string) =>
      subject === "root" || (subject === "boss" && action !== "grant"),
    isRole: (name: string) => name === "staff",
  };
  const access = new Access(policy, { notice: () => undefined }, null, ACCESS, lease);
  const ask = (question: string) => {
    const [subject = "", operation = "", object = "", host] = question.split(" ");
    return access.refusal(overTls(subject, host), needOf(operation, object) as Need)?.code ?? "ok";
  };
  put({ kind: "feature-level", level: 4 });
  append({ act: "enable", addRules: rules.map(rule) });
  await lease.catchUp();
  const sasl = new Sasl(
    () => new Map(),
    () => false,
    lease,
  );
  return { state, world, append, commit, lease, policy, access, ask, sasl };
}

test.each([
  ["allow ann read topic/a*", "ann read topic/ab", true],
  ["allow ann read topic/a*", "ann describe topic/a", true],
  ["allow ann read topic/a*", "ann read group/ab", false],
  ["allow ann read group/a*b", "ann read group/axb", false],
  ["allow ann read topic/default", "ann read topic/a", false],
  ["allow ann create topic/a", "ann delete topic/a", false],
  ["allow ann create cluster", "ann create topic/a", true],
  ["allow ann create cluster,deny ann create topic/a", "ann create topic/a", false],
  ["allow ann all cluster", "ann write topic/default", false],
  ["allow ann all cluster", "ann admin cluster", false],
  ["allow ann all cluster", "ann grant cluster", false],
  ["allow boss all cluster", "boss grant cluster", false],
  ["allow ann read topic/a,deny * all topic/*", "ann read topic/a", false],
  ["deny boss read topic/a", "boss read topic/a", false],
  ["deny boss read topic/a", "boss read topic/g.retry-1m.a", false],
  ["deny boss read topic/a", "boss read topic/g.retry-1m.ab", true],
  ["allow ann all topic/*,deny * all topic/a*", "ann read topic/g.retry-0s.h.retry-5s.ab", false],
  ["allow ann all topic/*,deny * all topic/a*", "ann describe topic/g.retry-1m.ab", false],
  ["deny boss write topic/a", "boss write topic/g.retry-1m.a", true],
  ["allow ann read topic/a", "ann read topic/g.retry-1m.a", false],
  ["deny boss read topic/a", "boss describe topic/a", true],
  ["deny boss alter cluster", "boss admin cluster", false],
  ["deny * all topic/*", "root read topic/a", true],
  ["deny root all cluster", "root grant cluster", true],
  ["allow * read topic/a,deny ANONYMOUS read topic/a", "anonymous read topic/a", false],
  ["deny boss read topic/a from 10.0.0.1", "boss read topic/a ::ffff:10.0.0.1", false],
  ["deny boss read topic/a from 10.0.0.1", "boss read topic/a 10.0.0.10", true],
  ["deny boss read topic/a from 10.0.0.1", "boss read topic/a unknown", false],
  ["allow ann read topic/a from 0:0:0:0:0:0:0:1", "ann read topic/a ::1", true],
])("with %s, %s is %s", async (rules, question, isAllowed) => {
  expect((await memberWith(...rules.split(","))).ask(question)).toBe(
    isAllowed ? "ok" : "permission-denied",
  );
});

test("any rule that allows lets its subject find the members", async () => {
  const { access } = await memberWith("allow ann read group/g", "deny bob read group/g");
  expect(["ann", "bob"].map((name) => access.decide(overTls(name), DESCRIBE))).toEqual([
    "allowed",
    "denied",
  ]);
});

test("grant needs a line in a real policy, TLS, and no password from the log", async () => {
  const { access, policy } = await memberWith();
  const why = (caller: Caller) => JSON.stringify(access.refusal(caller, GRANT));
  expect(why(overTls("boss"))).toContain("p, boss, *, grant");
  expect(why(new Caller("root"))).toContain("needs TLS");
  const caller = overTls("root");
  caller.login = { user: "root", isFromLog: false, isRevoked: () => false };
  expect(why(caller)).toBe("null");
  caller.login = { ...caller.login, isFromLog: true };
  expect(why(caller)).toContain("needs a certificate");
  expect(access.decide(caller, needOf("read", "topic/a") as Need)).toBe("allowed");
  policy.isPolicy = false;
  expect(why(overTls("root"))).toContain("allows everyone");
});

test("a member without a leader stops denying, then stops allowing, and keeps the policy", async () => {
  const { ask, world, lease } = await memberWith(
    "allow ann read topic/a",
    "deny boss read topic/b",
  );
  const answersAt = async (ms: number) => {
    world.ms = ms;
    await lease.catchUp();
    return ["ann read topic/a", "boss read topic/a", "boss read topic/b"].map(ask);
  };
  world.hasLeader = false;
  expect(await answersAt(1999)).toEqual(["ok", "ok", "permission-denied"]);
  expect(await answersAt(8999)).toEqual(["ok", "ok", "not-serving"]);
  expect(await answersAt(9000)).toEqual(["not-serving", "ok", "not-serving"]);
  world.hasLeader = true;
  expect(await answersAt(10_001)).toEqual(["ok", "ok", "permission-denied"]);
});

test("a node that leads alone denies for as long as it allows, so it may rest between two proofs", async () => {
  const { ask, world } = await memberWith("deny boss read topic/b");
  world.role = "leader";
  world.ms = 8999;
  expect(ask("boss read topic/b")).toBe("permission-denied");
  world.ms = 9000;
  expect(ask("boss read topic/b")).toBe("not-serving");
});

test("without rules in the log, a new follower waits before it denies, and a former leader does not", () => {
  const { access } = State.empty(10);
  const isSureAfter = (role: string) => {
    const status = { role, leader: "n1", lastIndex: 9, featureLevelMax: 4 };
    const lease = new RightsLease({
      clock: { now: () => 0 as Instant },
      views: () => access,
      status: () => status as unknown as NodeStatus,
      catchUp: () => new Promise(() => undefined),
    });
    lease.renew();
    status.role = "follower";
    return lease.isSure;
  };
  expect(["follower", "leader"].map(isSureAfter)).toEqual([false, true]);
});

test("a proof that arrives after a pause is as old as its request", async () => {
  const { ask, world, lease } = await memberWith("allow ann read topic/a");
  const proved = lease.catchUp();
  world.ms = 10_000;
  await proved;
  expect(ask("ann read topic/a")).toBe("not-serving");
});

test("entries that may be committed decide nothing, and a truncation undoes them", async () => {
  const { ask, append, state } = await memberWith();
  const answers = () => ["ann read topic/a", "boss read topic/a", "bob read topic/a"].map(ask);
  append({ addRules: ["allow ann read topic/a", "deny boss read topic/a"].map(rule) });
  expect(answers()).toEqual(["not-serving", "not-serving", "permission-denied"]);
  state.truncate(state.end.index);
  expect(answers()).toEqual(["permission-denied", "ok", "permission-denied"]);
});

test.each([{ lag: 0 }, { ms: 2500 }])(
  "a change waits for a lagging member until %j",
  async (later) => {
    const { world, lease } = await memberWith();
    world.lag = 1;
    const spread = lease.spread();
    lease.renew();
    expect(await Promise.race([spread, "waits"])).toBe("waits");
    Object.assign(world, later);
    lease.renew();
    expect(await Promise.race([spread, "waits"])).toBeUndefined();
  },
);

test("a lagging member refuses no new user, and a removal ends the login", async () => {
  const { sasl, append, commit, world, access, ask } = await memberWith("allow ann read topic/a");
  append({ setCredentials: [ANN] });
  for (const hasLeader of [false, true]) {
    world.hasLeader = hasLeader;
    expect(await sasl.verify("ann", "secret", "")).toMatchObject({ kind: "busy" });
  }
  world.reads = 0;
  const wrong = await Promise.all(
    Array.from({ length: 20 }, () => sasl.verify("ann", "wrong", "")),
  );
  expect([new Set(wrong.map(({ kind }) => kind)), world.reads]).toEqual([new Set(["refused"]), 2]);
  const caller = overTls("ann");
  const step = await sasl.verify("ann", "secret", "");
  caller.login = step.kind === "accepted" ? step.login : expect.unreachable();
  expect(access.refusalOfLogin(caller)).toBeNull();
  world.ms = 10_000;
  expect(access.refusalOfLogin(caller)?.code).toBe("not-serving");
  world.ms = 0;
  append({ removeUsers: ["ann"] });
  commit();
  expect(access.refusal(caller, DESCRIBE)).toEqual({ code: "not-serving", state: "login-ended" });
  expect(ask("ann read topic/a")).toBe("permission-denied");
});

test("names that the policy could mean, and rules that could never match, are refused", async () => {
  const { access } = await memberWith();
  expect(validateCredential(ANN, access)).toBeNull();
  const names = ["root", "anonymous", "ANONYMOUS", "role:reader", "staff", "*", ""].map((user) => ({
    user,
  }));
  for (const wrong of [
    ...names,
    { iterations: 4095 },
    { iterations: 16_385 },
    { storedKey: "00" },
    { salt: "" },
  ])
    expect(validateCredential({ ...ANN, ...wrong }, access), JSON.stringify(wrong)).not.toBeNull();
  const valid = rule("deny ann read topic/a");
  expect(validateNewRule(valid, access)).toBeNull();
  const principals = ["ann", "User:", "User:CN=ann,O=x", "User:a*", "User:staff", "User: ann"].map(
    (principal) => ({ principal }),
  );
  const hosts = ["localhost", "10.0.0.0/8", "10.0.0", "1::2::3"].map((host) => ({ host }));
  for (const wrong of [...principals, ...hosts, { name: "" }])
    expect(validateNewRule({ ...valid, ...wrong }, access), JSON.stringify(wrong)).not.toBeNull();
});

test("a checkpoint keeps a full table, which takes repetitions and removals but no new rule", async () => {
  const { state, append, commit } = await memberWith();
  const rules = Array.from({ length: RULES_MAX }, (_, nth) =>
    rule(`allow u${nth % 7} read topic/${nth}`),
  );
  append({ setCredentials: [ANN] });
  state.access.accept({ ...NO_CHANGE, addRules: rules });
  commit();
  const { access } =
    State.restore(10, state.committed, state.encodeCommitted()) ?? expect.unreachable();
  expect(JSON.stringify(access.committed.all())).toBe(JSON.stringify(state.access.committed.all()));
  const more = { ...NO_CHANGE, addRules: [rule("deny u1 read topic/1")] };
  expect(access.check(more)).toMatchObject({ code: "change-refused" });
  expect(access.check({ ...more, removeUsers: ["u2"] })).toBeNull();
  expect(access.check({ ...more, addRules: rules.slice(0, 5) })).toBeNull();
});

test("a member that cannot confirm its rules explains neither an allowance nor a denial", async () => {
  const { access, world, lease } = await memberWith("allow ann read topic/a");
  const explain = () => access.explain(overTls("ann"), needOf("read", "topic/a") as Need);
  world.ms = 10_000;
  expect(explain()).toEqual({ code: "not-serving", state: "rights-unconfirmed" });
  await lease.catchUp();
  expect(explain()).toMatchObject({ isAllowed: true });
});

test("users and rules are listed in pages of whole subjects, or for some subjects only", async () => {
  const lines = Array.from({ length: 3000 }, (_, nth) => `allow u${nth % 1500} read topic/t${nth}`);
  const { access, lease } = await memberWith(...lines);
  const node = { freshen: async () => null } as unknown as NodeRequests;
  const rights = new RightRequests(node, access, lease);
  const list = async (from: string, subjects: string[] = []) => {
    const page = await rights.list(overTls("root"), { from, subjects });
    return "rules" in page ? page : expect.unreachable(page.code);
  };
  const pages = [await list("")];
  while (pages.at(-1)?.next) pages.push(await list(pages.at(-1)?.next as string));
  expect(pages.map(({ rules }) => rules.length)).toEqual([1334, 1334, 332]);
  expect(pages.flatMap(({ rules }) => rules)).toEqual(lease.views?.committed.all().rules);
  const { rules } = await list("", ["u7", "nobody"]);
  expect(rules.map(({ name }) => name)).toEqual(["t1507", "t7"]);
});

test("a checkpoint encodes the users and rules again only after they have changed", async () => {
  const { lease, append } = await memberWith("allow ann read topic/a");
  const section = () => withoutPauses(encodeAccess(lease.views?.latest.all() as AccessCheckpoint));
  const first = section();
  expect(section()).toBe(first);
  append({ removeUsers: ["ann"] });
  expect([first, section()].map((bytes) => decodeAccess(bytes)?.rules.length)).toEqual([1, 0]);
});

test("a list is refused, not shortened, while a right is unknown", async () => {
  const { access, world } = await memberWith("allow ann read topic/a");
  const slices = new Slices({ now: () => 0 as Instant }, setImmediate);
  const list = () =>
    access.keepAllowed(overTls("ann"), slices, ["topic/a", "topic/b"], (name, allows) =>
      allows(needOf("read", name) as Need) ? name : null,
    );
  expect(await list()).toEqual(["topic/a"]);
  world.ms = 10_000;
  expect(await list()).toMatchObject({ code: "not-serving" });
});

test.each([
  ["write", "topic/a", "cairn access allow ann --operation write --topic a"],
  ["read", "group/a; b", "--group 'a; b'"],
  ["read", "group/*", "allows the operation read"],
  ["write", "transaction/cairn/17", "--transaction 'cairn/*'"],
  ["write", "transaction/cairn/bills.retry/17", "--transaction 'cairn/bills.retry/*'"],
  ["alter", "cluster", "--operation alter --whole-cluster"],
  ["read", "topic/secret", "cairn access revoke '*' --operation all --topic 'sec*' --denial"],
  ["read", "cursor/c", "p, ann, cursor/c, consume"],
])("the denial of %s on %s ends with: %s", async (operation, object, end) => {
  const { access } = await memberWith("deny * all topic/sec*");
  const { hint } = access.refusal(overTls("ann"), needOf(operation, object) as Need) as {
    hint: string;
  };
  expect(hint.slice(-end.length)).toBe(end);
});

test.each([
  ["deny boss read topic/wages", "boss", false],
  ["deny * all topic/secret-*", "boss", false],
  ["deny * all topic/secret-*", "root", true],
  ["deny boss write topic/wages", "boss", true],
  ["deny boss read group/wages", "boss", true],
  ["deny ann read topic/wages", "boss", true],
])("with %s, %s may take a backup: %s", async (denial, subject, isAllowed) => {
  const { access } = await memberWith(denial);
  const hint = expect.stringMatching(/as root.*cairn access revoke .* --denial$/);
  expect(access.refusal(overTls(subject), BACKUP)).toEqual(
    isAllowed ? null : expect.objectContaining({ code: "permission-denied", hint }),
  );
});

test("a denial names no topic that the client did not ask for", async () => {
  const { access } = await memberWith();
  expect(JSON.stringify(access.refusalOfUnnamed(overTls("ann"), "wages"))).not.toContain("wages");
  expect(access.refusalOfMethod(overTls("ann"), "POST /topics/{topic}/records")).toMatchObject({
    hint: expect.stringContaining("--topic TOPIC"),
  });
});
