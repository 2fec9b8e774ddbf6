// S3 is reached through the proxy of the environment, if Node.js is told to use it.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { cairn, useProgram } from "../program.ts";

useProgram();
const CREDENTIALS = { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "secret", AWS_REGION: "r" };

/** Answers every request with an empty listing, and remembers its target. */
async function serveListings() {
  const targets: string[] = [];
  const server = createServer(({ url = "" }, response) => {
    targets.push(url);
    response.end("<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>");
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return { targets, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

test.each(["1", "0"])("NODE_USE_ENV_PROXY=%s decides whether the proxy is used", async (flag) => {
  const [store, proxy] = [await serveListings(), await serveListings()];
  const proxies = { HTTP_PROXY: proxy.url, http_proxy: proxy.url, NO_PROXY: "", no_proxy: "" };
  const env = { ...CREDENTIALS, ...proxies, NODE_USE_ENV_PROXY: flag };
  await cairn(["backup", "list", "s3://vault/orders", "--s3-endpoint", store.url], { env });
  const [used, unused] = flag === "1" ? [proxy, store] : [store, proxy];
  expect(used.targets[0]).toContain(flag === "1" ? `${store.url}/vault` : "/vault");
  expect(unused.targets).toEqual([]);
});

test("a tunnel is tried again until the proxy refuses it, and its password is not shown", async () => {
  const answers = ["HTTP/1.1 503 Restarting\r\n\r\n", "", "HTTP/1.1 407 Unknown User\r\n\r\n"];
  const proxy = createServer().on("connect", (_, socket) => socket.end(answers.shift() ?? ""));
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void proxy.close());
  const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const url = `http://ann:sesame@${address}`;
  const proxies = { HTTPS_PROXY: url, https_proxy: url, NO_PROXY: "", no_proxy: "" };
  const env = { ...CREDENTIALS, ...proxies, NODE_USE_ENV_PROXY: "1" };
  const words = ["backup", "list", "s3://vault/orders", "--s3-endpoint", `https://${address}`];
  const { code, stderr } = await cairn(words, { env });
  expect([code, answers]).toEqual([1, []]);
  expect(stderr).toContain("407");
  expect(stderr).not.toContain("sesame");
});
