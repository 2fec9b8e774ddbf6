// Three real agents with a Kafka listener, for the tests of one file.

import path from "node:path";
import { afterAll, beforeAll, type TestContext } from "vitest";
import { cairnBrokers, driverFolder, forAll } from "../../../../bench/kafka/brokers.ts";
import { Metadata } from "../../../../src/api/kafka/protocol/cluster-apis.ts";
import type { Api, GivenOf } from "../../../../src/api/kafka/protocol/schema.ts";
import { CreateTopics } from "../../../../src/api/kafka/protocol/topic-apis.ts";
import { writeProfile } from "../../../../src/cli/profile.ts";
import { RawClient } from "../../../api/kafka/raw-client.ts";
import { until } from "../../../until.ts";
import { useFolder, useProgram } from "../../e2e/program.ts";

/** One request on a connection of its own. */
export function send<Of extends Api>(
  address: string,
  api: Of,
  request: GivenOf<Of["request"]>,
  version?: number,
) {
  const client = new RawClient(address);
  return client.send(api, request, version).finally(() => client.close());
}

/** Skips the test if the driver cannot be built, unless CAIRN_REQUIRE_ALL=1. */
export function requireDriver(name: string, skip: TestContext["skip"]): string {
  try {
    return path.join(driverFolder(name), "run");
  } catch (error) {
    if (process.env["CAIRN_REQUIRE_ALL"] === "1") throw error;
    return skip(`the driver ${name} cannot be built`);
  }
}

export async function useCluster(electionTimeoutMs = 1000, ...flags: string[]) {
  useProgram();
  const folder = useFolder();
  const brokers = await cairnBrokers(path.join(folder, ".cairn"), electionTimeoutMs, [
    "--kafka-plaintext",
    ...flags,
  ]);
  await writeProfile(path.join(folder, ".cairn/profile.yaml"), brokers.cluster.profile());

  const leader = () =>
    until(async () => {
      const running = brokers.addresses.filter((address) => brokers.pidOf(address) !== null);
      const known = await send(running[0] ?? "", Metadata, { topics: [] }).catch(() => null);
      const port = known?.brokers.find(({ nodeId }) => nodeId === known.controllerId)?.port;
      return running.find((address) => address.endsWith(`:${port}`)) ?? null;
    });
  const ask = async <Of extends Api>(api: Of, request: GivenOf<Of["request"]>) =>
    send(await leader(), api, request);

  /** SIGKILL. The node starts again once another one leads. */
  async function killLeader(whileDown?: () => Promise<unknown>): Promise<void> {
    const address = await leader();
    await brokers.kill(address);
    await leader();
    await whileDown?.();
    await brokers.start(address);
  }

  async function createTopic(name: string, numPartitions: number): Promise<void> {
    const topics = [{ name, numPartitions, replicationFactor: -1 }];
    await until(async () => (await ask(CreateTopics, { topics })).topics[0]?.errorCode === 0);
  }

  beforeAll(async () => void (await forAll(brokers, "start").then(leader)));
  afterAll(() => forAll(brokers, "kill"));
  return {
    ...brokers,
    bootstrap: brokers.addresses.join(),
    folder,
    leader,
    ask,
    killLeader,
    createTopic,
  };
}
