// Three real agents with TLS on loopback, for the tests of one file.

import { readFileSync } from "node:fs";
import { afterAll, beforeAll } from "vitest";
import { clusterIdOf } from "../../../src/agent/config/member-names.ts";
import { certificateFolder, LocalCluster } from "../../../src/cli/dev/local-cluster.ts";
import { type CairnClient, connect } from "../../../src/client/client.ts";
import { mainFile, useFolder, useProgram } from "./program.ts";

export async function useThreeAgents(agentFlags: readonly string[] = []) {
  useProgram();
  const folder = useFolder();
  const certs = certificateFolder(folder);
  const died: string[] = [];
  const cluster = await LocalCluster.create({
    folder,
    mainFile,
    clusterId: clusterIdOf("e2e"),
    electionTimeoutMs: 300,
    died: (_name, line) => died.push(line),
  });
  beforeAll(() => cluster.startAll(agentFlags));
  afterAll(() => cluster.stopAll());

  function addresses(names: readonly string[] = cluster.names): string[] {
    return names.map((name) => cluster.addressOf(name));
  }

  async function withClient<Result>(
    run: (client: CairnClient) => Promise<Result>,
    names: readonly string[] = cluster.names,
  ): Promise<Result> {
    const { ca, subjects } = cluster.profile();
    const { cert, key } = subjects["root"] ?? { cert: "", key: "" };
    const credentials = { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) };
    const client = connect({ addresses: addresses(names), credentials });
    try {
      return await run(client);
    } finally {
      client.close();
    }
  }

  return { folder, certs, died, cluster, addresses, withClient };
}
