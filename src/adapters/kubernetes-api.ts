// Asks Kubernetes' API how many replicas a StatefulSet should have, with the rights of this pod's
// service account.

import { readFile } from "node:fs/promises";
import { type RequestOptions, request } from "node:https";
import { text } from "node:stream/consumers";
import { lookup } from "./sockets/name-lookups.ts";

const ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount";
const TIMEOUT_MS = 5000;

/** The wanted pods: `count` of them, numbered from `first`. */
export interface Replicas {
  readonly first: number;
  readonly count: number;
}

/** Null if the StatefulSet does not exist or is being deleted. Rejects without an answer. */
export async function readReplicas(name: string): Promise<Replicas | null> {
  const inAccount = (file: string) => readFile(`${ACCOUNT}/${file}`, "utf8");
  // The token is replaced about once an hour.
  const files = Promise.all(["token", "ca.crt", "namespace"].map(inAccount));
  const [token = "", ca = "", namespace = ""] = await files;
  const { status, body } = await get({
    host: process.env["KUBERNETES_SERVICE_HOST"],
    port: process.env["KUBERNETES_SERVICE_PORT"],
    path: `/apis/apps/v1/namespaces/${namespace.trim()}/statefulsets/${name}`,
    headers: { authorization: `Bearer ${token.trim()}` },
    ca,
  });
  if (status === 404) return null;
  if (status !== 200) throw new Error(`Kubernetes answered ${status}: ${body.slice(0, 200)}`);
  const { metadata, spec } = JSON.parse(body);
  if (metadata.deletionTimestamp !== undefined) return null;
  return { first: spec.ordinals?.start ?? 0, count: spec.replicas ?? 1 };
}

function get(options: RequestOptions): Promise<{ status: number; body: string }> {
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const asked = request({ ...options, signal, lookup }, (answer) => {
      text(answer).then((body) => resolve({ status: answer.statusCode ?? 0, body }), reject);
    });
    asked.on("error", reject);
    asked.end();
  });
}
