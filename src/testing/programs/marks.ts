// Serves the marks of one instance. A program requests $CAIRN_MARK_URL followed by a name, and the
// response tells it to go on.

import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { unescape as decode } from "node:querystring";
import { LOOPBACK } from "../proxy/proxy-server.ts";
import type { Point } from "./faults.ts";
import { InvalidTest } from "./options.ts";

const MARKS_MAX = 50;

export class MarkServer {
  readonly #server: Server;

  /** The program waits at a mark until `reached` resolves. */
  constructor(reached: (name: string) => Promise<unknown>) {
    this.#server = createServer((request, response) => {
      request.resume();
      const name = decode(request.url ?? "").replace(/^\/+/, "");
      // A connection that stayed open could time out during a pause, and fail the next mark.
      void reached(name).then(() => response.writeHead(204, { connection: "close" }).end());
    });
    // A program can be frozen in the middle of its request.
    this.#server.headersTimeout = this.#server.requestTimeout = 0;
  }

  /** Returns the environment variables for the program. */
  async listen(): Promise<Record<string, string>> {
    await once(this.#server.listen(0, LOOPBACK), "listening");
    const { port } = this.#server.address() as AddressInfo;
    // Python and curl would send the request to the machine's HTTP proxy.
    const direct = process.env["no_proxy"] ?? process.env["NO_PROXY"];
    return {
      CAIRN_MARK_URL: `http://${LOOPBACK}:${port}/`,
      no_proxy: direct === "*" ? direct : [direct, LOOPBACK].filter(Boolean).join(),
    };
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }
}

/** Refuses names that `--fault` could not take, or that would make the sweep endless. */
export function checkMarks(points: readonly Point[]): void {
  const names = points.filter(({ at }) => at === "mark").map(({ site }) => site);
  const bad = names.find((name) => !/^[\w .:/-]{1,80}$/.test(name));
  if (bad !== undefined) {
    throw new InvalidTest("bad-mark", [
      `the mark ${JSON.stringify(bad)} needs a name of 1 to 80 letters, digits or "-_.:/"`,
    ]);
  }
  if (names.length > MARKS_MAX) {
    throw new InvalidTest("bad-mark", [
      `the program has more than ${MARKS_MAX} different marks, such as "${names.at(-1)}"`,
      "Name a mark after its place in the code, without the id of a record.",
    ]);
  }
}
