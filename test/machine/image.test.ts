// The image under Docker, with both Compose files and the examples of the manual.

import { readFileSync } from "node:fs";
import path from "node:path";
import { beforeAll, expect, inject, test } from "vitest";
import { blocksOf } from "../deploy/page.ts";
import { useFolder } from "../e2e/program.ts";
import { buildFirstStage } from "./first-stage.ts";
import { useGuest } from "./guest.ts";

const guest = useGuest();
const folder = useFolder();
const [build = "", ...use] = blocksOf("Containers").join("").trim().split("\n");
const kafkaPage = readFileSync("docs/build/kafka.md", "utf8");
const THREE = "docker compose --file deploy/compose.yaml";
const SINGLE = "export COMPOSE_FILE=deploy/compose.single.yaml";

/** Sends `value` to the first partition of `orders`, and prints all records of the topic. */
const roundTrip = (kcat: string, value: string) =>
  guest.run(`echo ${value} | ${kcat} -P -t orders -p 0; ${kcat} -C -t orders -e -q`);

/** The guest's own kcat, in a container of that network. */
const kcatIn = (network: string): string =>
  `docker run --rm -i --network ${network} --no-healthcheck --user 0 -v /usr:/usr:ro -v /lib:/lib:ro -v /lib64:/lib64:ro -v /root:/root --entrypoint kcat cairn`;

beforeAll(async () => {
  buildFirstStage(folder, path.join(inject("jobFolder"), "stage"));
  await guest.boot();
  await guest.run(`cp -r /job/prefix/lib/node_modules/cairnlog/deploy .; systemctl start docker
    ${build} --progress plain --build-context build=/job/stage`);
});

test("three nodes elect a leader, and serve the commands of the page", async () => {
  expect(await guest.run(use.join("\n"))).toMatch(/^n\d .*leader/m);
  expect(await guest.run(`${THREE} logs | grep -c '"index":"mmap".*"msg":"serving"'`)).toBe("3");
});

test("they serve Kafka clients with a certificate, inside and through the published ports", async () => {
  await guest.run(`${THREE} cp n1:/certs certs
    ${THREE} exec n1 cairn topics describe orders --certs-dir /certs --addr n1:8400`);
  const tls =
    "-X security.protocol=SSL -X ssl.ca.location=/root/certs/ca.pem -X ssl.certificate.location=/root/certs/root-client.pem -X ssl.key.location=/root/certs/root-client-key.pem";
  expect(await roundTrip(`kcat -b localhost:19092 ${tls}`, "outside")).toMatch(/^outside$/m);
  expect(await roundTrip(`${kcatIn("cairn_default")} -b n1:9092 ${tls}`, "inside")).toContain(
    "outside\ninside",
  );
});

test("they are not root, can write only their data, and stop cleanly", async () => {
  const write =
    "console.log(process.getuid()); fs.writeFileSync('/data/x', ''); fs.writeFileSync('/opt/cairn/x', '')";
  expect(await guest.run(`! ${THREE} exec n1 node -e "${write}"`)).toMatch(/10001.*EROFS.*opt/s);
  await guest.run(`${THREE} stop`);
  expect(await guest.run(`${THREE} ps --all --format '{{.ExitCode}}'`)).toBe("0\n0\n0\n0");
});

test("one container without certificates replaces Kafka", async () => {
  expect(kafkaPage).toContain(
    readFileSync("deploy/compose.single.yaml", "utf8").replace(/^#.*\n/gm, ""),
  );
  await guest.run(`${SINGLE}; docker compose up --wait`);
  expect(await roundTrip("kcat -b localhost:9092", "outside")).toMatch(/^outside$/m);
  expect(await roundTrip(`${kcatIn("deploy_default")} -b kafka:19092`, "inside")).toContain(
    "outside\ninside",
  );
  expect(
    await guest.run(`${SINGLE}; ${blocksOf("In a container", "docs/build/kafka.md")[0]}`),
  ).toMatch(/^orders\s/m);
  expect(await guest.run(`${SINGLE}; docker compose logs; docker compose down`)).toMatch(
    /"listener":"OUTSIDE".*"kafka-without-tls"/,
  );
});

test("a new container of any user serves an old volume, with the arguments for Testcontainers", async () => {
  const [, words = ""] = /withCommand\(\[(.*?)\]\)/s.exec(kafkaPage) ?? [];
  const start = `port=32771
    docker run --detach --name one --user 4711 -v kept:/data -p $port:9092 cairn ${words.replace(/["`,\n]/g, " ")}
    while [ "$(docker inspect -f '{{.State.Health.Status}}' one)" = starting ]; do sleep 2; done`;
  await guest.run(start);
  await roundTrip("kcat -b localhost:32771", "first");
  await guest.run(`docker rm --force one; ${start}`);
  expect(await roundTrip("kcat -b localhost:32771", "second")).toContain("first\nsecond");
});
