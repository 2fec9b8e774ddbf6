// The agent resets a stream of its own accord, while that has unsent data. Node.js hangs if such a
// stream is destroyed before its reset was submitted, and its client then reads on.

import { once } from "node:events";
import { constants } from "node:http2";
import { expect, test } from "vitest";
import { frameAll } from "../../../src/adapters/grpc/framed-messages.ts";
import { loneAgent } from "./conversations/client-port.ts";
import { Call, FETCH_BACKLOG, GZIP, withSession } from "./conversations/grpc.ts";
import { freePort, Stage } from "./rig/stage.ts";
import { inTime } from "./rig/subject.ts";

const ONE_BATCH = { ...FETCH_BACKLOG, creditBytes: 150_000 } as const;

/** Sends the first bytes of a message that never ends. */
function sendPart({ stream }: Call, bytes: number): Promise<unknown> {
  const part = frameAll([Buffer.alloc(1_000_000)]).subarray(0, bytes);
  return new Promise((resolve) => stream.write(part, resolve));
}

test.concurrent.for([
  ["plain", {}],
  ["compressed", GZIP],
] as const)(
  "a stopped reader with %s requests is refused, and then evicted",
  async ([, headers], context) => {
    const [stage, port] = [new Stage(context, "plaintext"), await freePort()];
    const agent = await loneAgent(stage, port, [
      "--limits=grpc-arriving-bytes=65536,response-bytes=65536",
    ]);
    const talk = withSession(stage, port, async (session) => {
      const stopped = new Call(session, "Fetch", headers).send(ONE_BATCH);
      const closed = new Promise((resolve) => stopped.stream.once("close", resolve));
      await once(stopped.stream, "response");
      // The pool of arriving requests refuses the newer of these.
      await sendPart(new Call(session, "Append"), 900_000);
      await sendPart(stopped, 300_000);
      // This reader needs the memory of the stopped one.
      const { stream } = new Call(session, "Fetch").send(ONE_BATCH);
      // Short responses only say that it still waits.
      await new Promise((resolve) =>
        stream.on("data", ({ length }) => length > 1000 && resolve(null)),
      );
      stopped.stream.resume();
      await closed;
      expect(stopped.stream.rstCode).toBe(constants.NGHTTP2_REFUSED_STREAM);
    });
    await inTime(talk, "the conversation hangs").finally(() => agent.usage());
    await agent.expectBackAt({});
  },
);
