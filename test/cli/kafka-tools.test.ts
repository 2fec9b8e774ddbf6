// The stand-ins for Kafka's tools, with wrong flags and with peers that are no healthy broker.
// test/suites/interop/kafka/stand-ins.test.ts compares their output with that of the real tools.

import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { runApiVersions } from "../../src/cli/kafka-tools/api-versions.ts";
import { runTopics } from "../../src/cli/kafka-tools/topics.ts";

test.each([
  ["--list --zookeeper z:2181", "--zookeeper is not a recognized option"],
  ["--list --command-config client.properties", "--command-config is not a recognized option"],
  ["--list orders", "orders is not a recognized option"],
  ["--list", "--bootstrap-server must be specified"],
  ["--list --bootstrap-server kafka", "expected host:port"],
  ["--list --create", "exactly one action"],
  ["--delete", 'Missing required argument "[topic]"'],
  ["--create --topic", "--topic takes a value"],
  ["--create --topic a --topic b", "--topic is given twice"],
  ["--alter --topic a --partitions 2 --config a=b", "--config can't be used with --alter"],
  ["--delete --topic (", "invalid regex"],
])("kafka-topics %s is refused", async (line, why) => {
  await expect(runTopics(line.split(" "), () => undefined)).rejects.toThrow(why);
});

test.each<[string, (socket: Socket) => void]>([
  ["closes", (socket) => socket.end()],
  ["resets", (socket) => socket.resetAndDestroy()],
  ["is silent", () => undefined],
  ["breaks off its answer", (socket) => socket.end(Uint8Array.of(0, 0, 0, 9, 0))],
  ["speaks HTTP", (socket) => socket.write("HTTP/1.1 400 Bad Request\r\n\r\n")],
])("both fail if the port is open, but its server %s", async (_, answer) => {
  const server = createServer((socket) => {
    socket.on("error", () => undefined).once("data", () => answer(socket));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = `--bootstrap-server=127.0.0.1:${(server.address() as AddressInfo).port}`;
  const printed: string[] = [];
  const print = (line: string) => printed.push(line);
  await Promise.all([
    expect(runTopics([address, "--list"], print, 200)).rejects.toThrow("Timed out"),
    expect(runApiVersions([address], print, 200)).rejects.toThrow("Timed out"),
  ]);
  expect(printed).toEqual([]);
});
