// The body of a PutObject. It is a stream, because the SDK would hash an array in one step, and hide its
// progress. It can be sent only once.

import type { ClientRequest } from "node:http";
import { Readable } from "node:stream";
import type { Watch } from "./object-store.ts";

/** Some servers and proxies never send "100 Continue". */
const CONTINUE_TIMEOUT_MS = 1000;

export function uploadBody(parts: readonly Uint8Array[], watch: Watch): Readable {
  const body = Readable.from(watched(parts, watch), { objectMode: false });
  const pipe = body.pipe.bind(body);
  return Object.assign(body, {
    pipe(request: ClientRequest): ClientRequest {
      whenBodyIsWanted(request, () => pipe(request));
      return request;
    },
  });
}

/**
 * Waits for the answer to `Expect: 100-continue`, which the SDK sends above 2 MiB. With our own agent it
 * would not wait. A server that refuses then closes the connection, and a failed write hides its reason.
 */
function whenBodyIsWanted(request: ClientRequest, send: () => void): void {
  if (!request.hasHeader("expect")) {
    send();
    return;
  }
  const begin = (): void => {
    clearTimeout(timer);
    request.off("continue", begin);
    send();
  };
  const timer = setTimeout(begin, CONTINUE_TIMEOUT_MS);
  request.on("continue", begin).once("close", () => clearTimeout(timer));
}

function* watched(parts: readonly Uint8Array[], { moved }: Watch): Generator<Uint8Array> {
  for (const part of parts) {
    yield part;
    moved();
  }
}
