// The image under Docker: with its own Compose files, the examples of the manual, and Compose files that
// were written for Kafka's images.

import { readFileSync } from "node:fs";
import { beforeAll, expect, test } from "vitest";
import { blocksOf } from "../deploy/page.ts";
import { useFolder } from "../e2e/program.ts";

import { useGuest } from "./guest.ts";
import { bootWithImage } from "./image.ts";

const guest = useGuest();
const folder = useFolder();
const [, ...use] = blocksOf("Containers").join("").trim().split("\n");
const KAFKA_PAGE = "docs/build/kafka.md";
const kafkaPage = readFileSync(KAFKA_PAGE, "utf8");
const THREE = "docker compose --file deploy/compose.yaml";
const SINGLE = "export COMPOSE_FILE=deploy/compose.single.yaml";

/** Sends `value` to the first partition of `orders`, and prints all records of the topic. */
const roundTrip = (kcat: string, value: string) =>
  guest.run(`echo ${value} | ${kcat} -P -t orders -p 0; ${kcat} -C -t orders -e -q`);

/** The guest's own kcat, in a container of that network. */
const kcatIn = (network: string): string =>
  `docker run --rm -i --network ${network} --no-healthcheck --user 0 -v /usr:/usr:ro -v /lib:/lib:ro -v /lib64:/lib64:ro -v /root:/root --entrypoint kcat cairn`;

beforeAll(() => bootWithImage(guest, folder));

test("three nodes elect a leader, and serve the commands of the page", async () => {
  expect(await guest.run(use.join("\n"))).toMatch(/^n\d .*leader/m);
  expect(await guest.run(`${THREE} logs | grep -c '"index":"mmap".*"msg":"serving"'`)).toBe("3");
});

test("they serve Kafka clients with a certificate, inside and through the published ports", async () => {
  await guest.run(`${THREE} cp n1:/certs certs
    ${THREE} exec n1 cairn topics describe orders`);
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

test("with Cairn's own settings, one container runs an agent", async () => {
  await guest.run(`${SINGLE}; docker compose up --wait`);
  expect(await roundTrip("kcat -b localhost:9092", "outside")).toMatch(/^outside$/m);
  expect(await guest.run(`${SINGLE}; docker compose logs; docker compose down`)).toMatch(
    /"dataDir":"\/data\/cairn".*"listener":"OUTSIDE".*"kafka-without-tls"/s,
  );
});

test.each(["confluent", "apache", "bitnami"])(
  "a Compose file for %s's image runs, and keeps its records through down and up",
  async (style) => {
    const compose = `docker compose --project-name ${style} --file /job/compose/${style}.yaml`;
    const client = `${compose} run --rm -T client`;
    // The init container starts the broker, and waits until that is healthy.
    const up = `${compose} run --rm init`;
    await guest.run("install -d -o 1001 /srv/bitnami");
    expect(await guest.run(up)).toContain("Created topic orders.");
    await guest.run(`echo inside | ${client} -P -t orders -p 2; ${compose} down`);
    expect(await guest.run(up)).not.toContain("Created topic");
    const read = await roundTrip("kcat -b localhost:9092", "outside");
    expect(read.split("\n").sort()).toEqual(["inside", "outside"]);
    await guest.run(`${compose} down`);
  },
);

test("the commands and the console of the page reach the broker", async () => {
  const [list = "", serve = ""] = (blocksOf("Change one line", KAFKA_PAGE)[0] ?? "").split("\n");
  const [, actions = ""] = /### GitHub Actions.*?```yaml\n(.*?)```/s.exec(kafkaPage) ?? [];
  const file = actions.replace("REGISTRY/", "").replace('"]', '", "127.0.0.1:8080:8080"]');
  const output = await guest.run(`mkdir inside; cd inside; echo '${file}' > compose.yaml
    docker compose up --wait
    echo first | kcat -b localhost:9092 -P -t orders
    ${list}
    ${serve} > printed 2>&1 &
    until grep -q token printed; do sleep 1; done
    ask() { curl -s -d '{}' -H "authorization: Bearer $1" http://127.0.0.1:8080/api/cluster; echo; }
    ask wrong; ask "$(sed -n 's/.*#token=//p' printed)"
    docker compose down`);
  expect(output).toMatch(/^orders\s.*Open the address.*PLAINTEXT:\/\/localhost:9092/ms);
});

test("Kafka's records in an unnamed volume, and a folder of another user, stop the start", async () => {
  const service = (lines: string) =>
    `echo 'services: { kafka: { image: cairn, ${lines} } }' > compose.yaml`;
  const up = "docker compose up --no-log-prefix --exit-code-from kafka";
  const output = await guest.run(`mkdir traps; cd traps
    ${service("entrypoint: [touch, /var/lib/kafka/data/meta.properties]")}; ${up}
    ${service("hostname: kafka")}; ${up} || echo "exit $?"
    docker compose down
    ${service('volumes: ["/srv/bitnami:/bitnami/kafka"]')}; ${up} || echo "exit $?"
    docker compose down`);
  expect(output).toMatch(
    /\/var\/lib\/kafka\/data has the old broker's data.*unnamed.*exit 64.*user: "1001:\d+".*exit 64/s,
  );
});

test("a new container of any user serves an old volume, at another port", async () => {
  const start = `port=32771
    docker run --detach --name one --user 4711 -v kept:/data -p $port:9092 -e KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:$port cairn
    while [ "$(docker inspect -f '{{.State.Health.Status}}' one)" = starting ]; do sleep 2; done`;
  await guest.run(start);
  await roundTrip("kcat -b localhost:32771", "first");
  await guest.run(`docker rm --force one; ${start}`);
  expect(await roundTrip("kcat -b localhost:32771", "second")).toContain("first\nsecond");
});

test("a start script that edits Confluent's files runs as any user", async () => {
  const script = [
    "sed -i /KAFKA_ZOOKEEPER_CONNECT/d /etc/confluent/docker/configure",
    'sed -i "s/cub zk-ready/echo ignore/" /etc/confluent/docker/ensure',
    'echo "kafka-storage format -t $(kafka-storage random-uuid)" >> /etc/confluent/docker/ensure',
    "/etc/confluent/docker/run",
  ].join(" && ");
  const output =
    await guest.run(`docker run --detach --name edits --user 4711 cairn bash -c '${script}'
    while [ "$(docker inspect -f '{{.State.Health.Status}}' edits)" = starting ]; do sleep 2; done
    docker logs edits; docker rm --force edits`);
  expect(output).toContain("Kafka Server started");
});
