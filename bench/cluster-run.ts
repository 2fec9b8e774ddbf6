// What the parts of the cluster benchmark share: running a load on the leader of each system, and
// the resulting measurements.

import { randomBytes } from "node:crypto";

import type { Client } from "@grpc/grpc-js";

import { encodeAppendRequest } from "../src/api/proto/cairn-append.ts";
import { type Bed, cpuMsOf } from "./cluster-bed.ts";
import { quantile } from "./elections.ts";
import { EtcdCluster } from "./etcd.ts";
import { type Load, type Loop, openChannel } from "./load.ts";

export const VALUE_BYTES = 256;
export const BATCH_RECORDS = 256;
export const ETCD = "etcd";
export const APPEND = "/cairn.v1.Log/Append";

/** How long a run takes, how often it is repeated, and where it shows its progress. */
export interface Run {
  readonly bed: Bed;
  readonly loop: (inFlight: number) => Loop;
  readonly rounds: number;
  /** The duration of the warm-up with each kind of load, before anything is measured. */
  readonly warmUpMs: number;
  readonly failovers: number;
  readonly idleMs: number;
  readonly step: (note: string) => void;
  /** Whether other systems are measured, too. */
  readonly isBeside: boolean;
}

export interface Sample extends Load {
  /** CPU time of all servers together per call, including the warm-up. */
  readonly cpuMicros: number;
}

/** Throws if calls failed: their latency means nothing. */
export function checked<L extends Load>(what: string, load: L): L {
  if (load.errors === 0) return load;
  throw new Error(`${what}: ${load.errors} calls failed, the first with: ${load.firstError}`);
}

export async function onLeader(
  { cairn, pems }: Bed,
  measure: (client: Client) => Promise<Load>,
): Promise<Sample> {
  const { address } = await cairn.leader();
  return sampled(openChannel(address, pems), cairn.pids, measure);
}

export async function onEtcd(
  { etcd, pems }: Bed,
  measure: (client: Client) => Promise<Load>,
): Promise<Sample | null> {
  if (!(etcd instanceof EtcdCluster)) return null;
  const { address } = await etcd.leader();
  return sampled(openChannel(address, pems), etcd.pids, measure);
}

export async function sampled(
  client: Client,
  pids: readonly number[],
  measure: (client: Client) => Promise<Load>,
): Promise<Sample> {
  const before = cpuMsOf(pids);
  const begun = performance.now();
  const load = await measure(client);
  const calls = (load.perSecond * (performance.now() - begun)) / 1000;
  client.close();
  return { ...load, cpuMicros: ((cpuMsOf(pids) - before) * 1000) / Math.max(1, calls) };
}

export function medianOf<Sample>(
  samples: readonly Sample[],
  value: (sample: Sample) => number,
): number {
  return quantile(
    samples.map(value).sort((a, b) => a - b),
    0.5,
  );
}

/** An append of BATCH_RECORDS records. */
export function batchRequest(bytes: number): Buffer {
  return encodeAppendRequest({
    records: Array.from({ length: BATCH_RECORDS }, () => ({ value: randomBytes(bytes) })),
    producerId: 0,
    epoch: 0,
    sequence: 0,
    expectedEndOffset: null,
    fencingToken: null,
    gzip: null,
  });
}
