// Passwords and 100 rules beside a node that allows everyone, and the mirror. These nodes have TLS.

import { writeFileSync } from "node:fs";
import { Agent as HttpsAgent } from "node:https";
import { type Agent, type Bed, perCall, perRecord, type Uses } from "./bed.ts";
import { type Cost, measure } from "./costs.ts";
import { run } from "./programs.ts";
import { ask, formatBody } from "./rest.ts";
import { copyTopic } from "./workers.ts";

const [USER, PASSWORD] = ["shop", "a password for this run"];

type Secured = (bed: Bed, agent: Agent, topic: string, isGuarded: boolean) => Promise<Cost>;

function startGuarded(bed: Bed): Promise<Agent> {
  return bed.once("rules", async () => {
    const [agent, input] = [await bed.agent("guarded"), bed.newPath()];
    const access = (...words: string[]) => bed.cairn("access", ...words, ...agent.flags);
    const others = Array.from({ length: 100 }, (_, nth) => `--topic=other-${nth}`);
    writeFileSync(input, PASSWORD);
    await run(access("enable"));
    await run(access("add-user", USER), { input });
    await run(access("allow", USER, "--operation", "all", "--topic", "t*", ...others));
    return agent;
  });
}

function guardedAndOpen(name: string, use: Secured): Uses {
  return {
    [`open-${name}`]: perCall(null, async (bed) =>
      use(bed, await bed.agent("open"), await bed.createTopic({}, "open"), false),
    ),
    [`guarded-${name}`]: perCall(`open-${name}`, async (bed) =>
      use(bed, await startGuarded(bed), await bed.createTopic({}, "guarded"), true),
    ),
  };
}

function posting(keepAlive: boolean, calls: number): Secured {
  return (bed, node, topic, isGuarded) => {
    const agent = new HttpsAgent({ keepAlive, ...(isGuarded ? { ca: node.pems.ca } : node.pems) });
    bed.atEnd(() => agent.destroy());
    const options = { agent, ...(isGuarded && { auth: `${USER}:${PASSWORD}` }) };
    const [url, body] = [
      `https://${node.rest}/topics/${topic}/records?format=base64`,
      formatBody(bed),
    ];
    return measure([node], { calls: bed.scaled(calls) }, () => ask(url, body, options));
  };
}

async function mirror(bed: Bed, isByHand: boolean): Promise<Cost> {
  const [from, to] = [await bed.agent("open"), await bed.agent("target")];
  const topic = await bed.filled({ partitions: 12, kind: "open" });
  const target = await bed.createTopic({ partitions: 12 }, "target");
  const ends = ["--from", from.address, "--to", to.address, "--topics", topic];
  const certs = ["--from-certs-dir", from.certs, "--to-certs-dir", to.certs];
  return measure([from, to], { calls: 1, records: bed.count, isCold: !isByHand }, () =>
    isByHand
      ? copyTopic([from.client, topic], [to.client, target], bed.batch)
      : run(bed.cairn("mirror", ...ends, ...certs)),
  );
}

export const SECURED_USES: Uses = {
  ...guardedAndOpen("append", (bed, agent, name, isGuarded) => {
    const credentials = { ca: agent.pems.ca, user: USER, password: PASSWORD };
    const topic = agent.connect(isGuarded ? { credentials } : {}).topic(name);
    return measure([agent], { calls: bed.scaled(2000) }, (nth) =>
      topic.append(bed.messages(1, nth)),
    );
  }),
  ...guardedAndOpen("rest", posting(true, 2000)),
  ...guardedAndOpen("rest-connect", posting(false, 150)),
  ...guardedAndOpen("kafkajs", async (bed, agent, topic, isGuarded) => {
    const sasl = { mechanism: "scram-sha-512", username: USER, password: PASSWORD } as const;
    const producer = await bed.producer(
      await (isGuarded ? bed.kafka("guarded", { sasl }) : bed.kafka("open")),
    );
    return measure([agent], { calls: bed.scaled(2000) }, (nth) =>
      producer.send({ topic, messages: bed.messages(1, nth) }),
    );
  }),
  "copy-topic": perRecord(null, (bed) => mirror(bed, true)),
  mirror: perRecord("copy-topic", (bed) => mirror(bed, false)),
};
