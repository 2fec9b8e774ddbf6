// Why there is no connection, derived from the messages of gRPC and Node.

import { expect, test } from "vitest";
import { reasonOf } from "../../src/client/connection/connection-errors.ts";

const last = (error: string) =>
  `No connection established. Last error: ${error}. Resolution note: `;
const altnames =
  "Error [ERR_TLS_CERT_ALTNAME_INVALID]: Hostname/IP does not match certificate's altnames";

test.each([
  [last("Error: connect ECONNREFUSED 127.0.0.1:1"), /refused/],
  [
    last(`${altnames}: Host: localhost. is not in the cert's altnames: IP Address:127.0.0.1`),
    /^its .*localhost.*127\.0\.0\.1/,
  ],
  [
    last(`${altnames}: IP: 10.0.0.2 is not in the cert's list: 127.0.0.1`),
    /^its .*10\.0\.0\.2.*127\.0\.0\.1/,
  ],
  [
    last("Error: 80BC:error:0A00010B:SSL routines:ssl3_get_record:wrong version number:x.c:350:"),
    /--rpc-port/,
  ],
  [last("Error: certificate has expired"), /expired.*renew/],
  [last("connect EHOSTUNREACH\n 10.0.0.9"), "no connection: connect EHOSTUNREACH 10.0.0.9"],
  ["", "no connection"],
])("%s", (details, reason) => {
  expect(reasonOf(details)).toMatch(reason);
});
