// An HTTP service for `--backend`. POST /NAME adds the body to a list, and GET /NAME prints the list.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";

export async function startListStore(): Promise<{ url: string; close: () => void }> {
  const lists = new Map<string | undefined, string>();
  const server = createServer((request, response) => {
    let item = "";
    request.on("data", (chunk) => {
      item += chunk;
    });
    request.on("end", () => {
      const list = lists.get(request.url) ?? "";
      if (request.method === "POST") lists.set(request.url, `${list}${item}\n`);
      response.end(list);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { url, close: () => server.close().closeAllConnections() };
}
