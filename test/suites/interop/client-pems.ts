// A subject's certificate files of a local cluster, read for the client library.

import { readFileSync } from "node:fs";
import type { TlsProfile } from "../../../src/client/profile.ts";
import type { Pems } from "../../api/service/test-certificates.ts";

export function readClientPems(profile: TlsProfile, subject: string): Pems {
  const files = profile.subjects[subject];
  if (files === undefined) throw new Error(`no certificate for ${subject}`);
  return {
    ca: readFileSync(profile.ca),
    cert: readFileSync(files.cert),
    key: readFileSync(files.key),
  };
}
