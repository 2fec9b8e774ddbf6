// The rules in the log against Apache Kafka: the decisions of its authorizer, and its tools.

import { readFileSync, writeFileSync } from "node:fs";
import { beforeEach, expect, test } from "vitest";
import { kafkaClasses, SHORT_JVM, writeProperties } from "../../../../bench/kafka/brokers.ts";
import { findFreePorts } from "../../../../src/adapters/sockets/free-ports.ts";
import { bindingOf } from "../../../../src/api/kafka/broker/admin/acls.ts";
import { operationsOn } from "../../../../src/api/service/access.ts";
import { canonicalHost, ruleFor } from "../../../../src/api/service/rights/matching.ts";
import { Prng } from "../../../../src/core/base/prng.ts";
import {
  type AccessRule,
  CLUSTER_NAME,
  describeRule,
  OPERATIONS,
  subjectOfRule,
} from "../../../../src/core/entries/access.ts";
import { AccessTable } from "../../../../src/core/state/access.ts";
import { History } from "../../../../src/core/state/history.ts";
import { cairn, Running, repository, start, useFolder, useProgram } from "../../e2e/program.ts";
import { requireDriver } from "./cluster.ts";

const cwd = useFolder();
useProgram();
beforeEach(({ skip }) => void requireDriver("java", skip), 600_000);

async function java(words: string, input = ""): Promise<string> {
  const running = new Running("java", [...SHORT_JVM, ...kafkaClasses(), ...words.split(" ")], {
    cwd,
    input,
  });
  const { code, stdout } = await running.ended;
  expect([code, /Exception|ERROR/.test(running.output)], running.output).toEqual([0, false]);
  return stdout;
}

function randomRequest(prng: Prng): AccessRule {
  const resourceType = prng.pick([
    "topic",
    "topic",
    "topic",
    "group",
    "transaction",
    "cluster",
  ] as const);
  const name = Array.from({ length: prng.between(1, 3) }, () => prng.pick([..."aaab*"])).join("");
  return {
    principal: prng.pick(["User:ann", "User:Ann"]),
    resourceType,
    name: resourceType === "cluster" ? CLUSTER_NAME : name,
    patternType: "literal",
    operation: prng.pick(operationsOn(resourceType as "topic")),
    permission: "allow",
    host: prng.pick(["127.0.0.1", "127.0.0.10", "0:0:0:0:0:0:0:1"]),
  };
}

function randomRule(prng: Prng): AccessRule {
  return {
    ...randomRequest(prng),
    ...(prng.chance(1, 3) && { principal: "User:*" }),
    ...(prng.chance(1, 2) && { patternType: "prefixed" }),
    ...(prng.chance(1, 3) && { operation: prng.chance(1, 2) ? "all" : prng.pick(OPERATIONS) }),
    ...(prng.chance(1, 4) && { permission: "deny" }),
    ...(prng.chance(2, 3) && { host: "*" }),
  };
}

test("50,000 decisions for random bindings equal those of Kafka's authorizer", {
  timeout: 300_000,
}, async () => {
  const prng = new Prng("bindings");
  const wordsOf = (rule: AccessRule) => Object.values(bindingOf(rule)).join(" ");
  const lines: string[] = [];
  const decisions = Array.from({ length: 500 }).flatMap(() => {
    const rules = Array.from({ length: prng.between(1, 80) }, () => randomRule(prng));
    const { committed } = new AccessTable(new History(), { mode: "on", credentials: [], rules });
    lines.push("new", ...new Set(rules.map((rule) => `acl ${wordsOf(rule)}`)));
    return Array.from({ length: 100 }, () => {
      const drawn = randomRequest(prng);
      // Kafka's wildcard misses longer names that begin with a star. Cairn's covers them.
      const request = { ...drawn, name: drawn.name.replace(/^\*(?=.)/, "a") };
      lines.push(`ask ${wordsOf(request)}`);
      const who = { subject: subjectOfRule(request), host: () => canonicalHost(request.host) };
      return {
        request,
        rules,
        own: ruleFor(committed, who, { ...request, type: request.resourceType })?.permission,
      };
    });
  });
  const theirs = (
    await java(`${repository}test/suites/interop/kafka/Decisions.java`, lines.join("\n"))
  ).split("\n");
  const differing = decisions.find(
    ({ own }, nth) => theirs[nth] !== (own === "allow" ? "ALLOWED" : "DENIED"),
  );
  expect(differing && [differing.request, ...differing.rules].map(describeRule)).toBeUndefined();
  for (const kind of ["allow", "deny", undefined])
    expect(decisions.filter(({ own }) => own === kind).length, kind).toBeGreaterThan(3000);
});

test("kafka-configs and kafka-acls make a user that can produce and consume", {
  timeout: 600_000,
}, async () => {
  const [rpc, port] = await findFreePorts(2);
  await cairn(["certs", "cluster", "n1=127.0.0.1"], { cwd });
  const flags = `agent --bootstrap --node-name n1 --data-dir data --certs-dir certs --rpc-port ${rpc} --kafka-addr 127.0.0.1:${port} --password-login --kafka-auto-create-topics`;
  await start(flags.split(" "), { cwd }).says(/feature-level-raised/);
  const own = async (words: string) =>
    (await cairn(`access ${words} --certs-dir certs --addr 127.0.0.1:${rpc}`.split(" "), { cwd }))
      .stdout;
  const trust = { "ssl.truststore.type": "PEM", "ssl.truststore.location": "certs/ca.pem" };
  writeFileSync(
    `${cwd}/root.pem`,
    ["-key", ""].map((part) => readFileSync(`${cwd}/certs/root-client${part}.pem`)).join("\n"),
  );
  writeProperties(`${cwd}/root`, {
    ...trust,
    "security.protocol": "SSL",
    "ssl.keystore.type": "PEM",
    "ssl.keystore.location": "root.pem",
  });
  writeProperties(`${cwd}/ann`, {
    ...trust,
    "security.protocol": "SASL_SSL",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.jaas.config":
      'org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="secret";',
  });
  const as = (user: string) => `--bootstrap-server 127.0.0.1:${port} --command-config ${user}`;
  const users = (words: string) =>
    java(`org.apache.kafka.tools.ConfigCommand ${as("root")} --entity-type users ${words}`);
  const acls = (words: string) => java(`org.apache.kafka.tools.AclCommand ${as("root")} ${words}`);

  await own("enable");
  await users("--alter --entity-name ann --add-config SCRAM-SHA-512=[password=secret]");
  expect(await users("--describe")).toMatch(/'ann'.*SCRAM-SHA-512=iterations=4096/);
  const rights =
    "--allow-principal User:ann --producer --consumer --topic ann- --group ann- --resource-pattern-type prefixed";
  await acls(`--add ${rights}`);
  await own("deny ann --operation read --topic ann-secret");
  const listed = await acls("--list --topic ann-secret --resource-pattern-type match");
  for (const type of ["ALLOW", "DENY"])
    expect(listed).toContain(`User:ann, host=*, operation=READ, permissionType=${type}`);
  await java(`org.apache.kafka.tools.ConsoleProducer ${as("ann")} --topic ann-1`, "hello\n");
  expect(
    await java(
      `org.apache.kafka.tools.consumer.ConsoleConsumer ${as("ann")} --topic ann-1 --group ann-g --from-beginning --max-messages 1`,
    ),
  ).toContain("hello");
  await acls(`--remove --force ${rights}`);
  expect(await own("list")).toBe("user ann\ndeny ann read topic/ann-secret\n");
});
