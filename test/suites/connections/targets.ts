// Every port of Cairn and every client in it, with each kind of security that it has. A new one needs a
// conversation, and a row here.

import { clientLibrary } from "./conversations/client-library.ts";
import { grpc } from "./conversations/grpc.ts";
import { metrics, rest, webConsole } from "./conversations/http.ts";
import { kafka } from "./conversations/kafka.ts";
import { gossip, peers } from "./conversations/members.ts";
import { s3Client } from "./conversations/s3.ts";
import type { Target } from "./rig/breaks.ts";
import type { Security, Stage } from "./rig/stage.ts";

type Open = (stage: Stage) => Promise<Target>;

const ROWS: readonly [name: string, open: Open, securities: readonly Security[]][] = [
  ["the client library", clientLibrary, ["plaintext", "TLS"]],
  ["the S3 client", s3Client, ["plaintext", "TLS"]],
  ["the link of peers", peers, ["TLS"]],
  ["gossip", gossip, ["plaintext", "a keyring"]],
  ["gRPC", grpc, ["plaintext", "TLS", "TLS and a password"]],
  ["Kafka", kafka, ["plaintext", "TLS", "TLS and a password"]],
  ["REST", rest, ["plaintext", "TLS", "TLS and a password"]],
  ["the port of metrics", metrics, ["plaintext"]],
  ["the console", webConsole, ["plaintext"]],
];

export const TARGETS: readonly [name: string, security: Security, open: Open][] = ROWS.flatMap(
  ([name, open, securities]) =>
    securities.map((security): [string, Security, Open] => [name, security, open]),
);
