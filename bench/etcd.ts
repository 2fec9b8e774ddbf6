// Three members of etcd on loopback with mutual TLS, for a comparison in the same run.

import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, openSync } from "node:fs";
import path from "node:path";

import type { Client } from "@grpc/grpc-js";
import { findFreePorts } from "../src/adapters/sockets/free-ports.ts";
import { certificateFiles } from "../src/agent/security/certificate-files.ts";
import { LOCAL_HOST, LOCAL_MEMBERS } from "../src/cli/dev/local-cluster.ts";
import { call, openChannel, type Pems } from "./load.ts";
import { buildPeer, type Tool } from "./programs.ts";

export const PUT = "/etcdserverpb.KV/Put";
export const RANGE = "/etcdserverpb.KV/Range";
const STATUS = "/etcdserverpb.Maintenance/Status";
const START_MS_MAX = 20_000;

export function findEtcd(): Tool {
  return buildPeer("etcd", "go.etcd.io/etcd/server/v3");
}

interface Member {
  readonly name: string;
  readonly address: string;
  readonly flags: readonly string[];
  readonly log: string;
  child: ChildProcess | null;
}

export class EtcdCluster {
  readonly #program: string;
  readonly #pems: Pems;
  readonly #members: readonly Member[];

  private constructor(program: string, pems: Pems, members: readonly Member[]) {
    this.#program = program;
    this.#pems = pems;
    this.#members = members;
  }

  /**
   * `certificates` is the folder of a local Cairn cluster, whose members' certificates are used
   * here, too.
   */
  static async start(
    program: string,
    folder: string,
    certificates: string,
    pems: Pems,
  ): Promise<EtcdCluster> {
    mkdirSync(folder, { recursive: true });
    const ports = await findFreePorts(2 * LOCAL_MEMBERS.length);
    const urls = LOCAL_MEMBERS.map((name, at) => ({
      name,
      client: `${LOCAL_HOST}:${ports[2 * at]}`,
      peer: `https://${LOCAL_HOST}:${ports[2 * at + 1]}`,
    }));
    const cluster = urls.map(({ name, peer }) => `${name}=${peer}`).join(",");
    const members = urls.map(({ name, client, peer }) => ({
      name,
      address: client,
      flags: flagsOf({ name, client: `https://${client}`, peer, cluster, folder, certificates }),
      log: path.join(folder, `${name}.log`),
      child: null,
    }));
    const started = new EtcdCluster(program, pems, members);
    for (const { name } of members) started.#spawn(name);
    await started.leader();
    return started;
  }

  get pids(): readonly number[] {
    return this.#members.flatMap(({ child }) => child?.pid ?? []);
  }

  addressesBut(name: string): readonly string[] {
    return this.#members.filter((member) => member.name !== name).map(({ address }) => address);
  }

  /** The leader's name and address; waits until there is a leader. */
  async leader(): Promise<{ readonly name: string; readonly address: string }> {
    const until = performance.now() + START_MS_MAX;
    while (performance.now() < until) {
      for (const member of this.#members) {
        if (await this.#leads(member)) return member;
      }
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    throw new Error(`etcd has no leader after ${START_MS_MAX} ms`);
  }

  /** Sends SIGKILL or SIGSTOP to a member; `revive` undoes it. */
  strike(name: string, signal: "SIGKILL" | "SIGSTOP"): void {
    this.#member(name).child?.kill(signal);
  }

  async revive(name: string, signal: "SIGKILL" | "SIGSTOP"): Promise<void> {
    const member = this.#member(name);
    if (signal === "SIGSTOP") member.child?.kill("SIGCONT");
    else this.#spawn(name);
    await this.leader();
    await new Promise((resolve) => setTimeout(resolve, REVIVED_MS));
  }

  killAll(): void {
    for (const { child } of this.#members) child?.kill("SIGKILL");
  }

  #member(name: string): Member {
    const member = this.#members.find((each) => each.name === name);
    if (member === undefined) throw new Error(`no member ${name}`);
    return member;
  }

  #spawn(name: string): void {
    const member = this.#member(name);
    const log = openSync(member.log, "a");
    member.child = spawn(this.#program, member.flags, { stdio: ["ignore", log, log] });
  }

  /** The header has the member's own id, and field 4 the leader's. */
  async #leads({ address }: Member): Promise<boolean> {
    const client = openChannel(address, this.#pems);
    try {
      return leadsItself(await call(client, STATUS, Buffer.alloc(0), 500));
    } catch {
      return false;
    } finally {
      client.close();
    }
  }
}

/** How long a member that has caught up after its return is left alone. */
const REVIVED_MS = 2_000;

function flagsOf(one: {
  readonly name: string;
  readonly client: string;
  readonly peer: string;
  readonly cluster: string;
  readonly folder: string;
  readonly certificates: string;
}): string[] {
  const { name, client, peer, cluster, folder, certificates } = one;
  const { cert, key } = certificateFiles(certificates, name);
  const { cert: ca } = certificateFiles(certificates, "ca");
  const tls = ["", "peer-"].flatMap((side) => [
    ...[`--${side}cert-file`, cert, `--${side}key-file`, key, `--${side}trusted-ca-file`, ca],
    `--${side}client-cert-auth`,
  ]);
  return [
    ...["--name", name, "--data-dir", path.join(folder, name)],
    ...["--listen-client-urls", client, "--advertise-client-urls", client],
    ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
    ...["--initial-cluster", cluster, "--initial-cluster-state", "new"],
    ...["--log-level", "warn", "--logger", "zap", "--log-outputs", "stderr"],
    ...tls,
  ];
}

/** StatusResponse: header = 1 { member_id = 2 }, leader = 4. Ids are random 64-bit numbers. */
function leadsItself(response: Buffer): boolean {
  const fields = numbersOf(response);
  const header = fields.get(1);
  if (!(header instanceof Uint8Array)) return false;
  const self = numbersOf(Buffer.from(header)).get(2);
  return self !== undefined && self === fields.get(4);
}

/** The last value of each field: bytes, or a number in hexadecimal. */
function numbersOf(bytes: Buffer): Map<number, Uint8Array | string> {
  const found = new Map<number, Uint8Array | string>();
  let at = 0;
  const varint = (): bigint => {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      const byte = bytes[at++] ?? 0;
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
  };
  while (at < bytes.length) {
    const tag = Number(varint());
    const value = varint();
    if ((tag & 7) === 2) {
      found.set(tag >> 3, bytes.subarray(at, at + Number(value)));
      at += Number(value);
    } else found.set(tag >> 3, value.toString(16));
  }
  return found;
}

const KEYS = 10_000;
let put = 0;

/** PutRequest: key = 1, value = 2. The keys repeat. */
export function encodePut(value: Buffer): Buffer {
  const key = Buffer.from(`k${String(put++ % KEYS).padStart(8, "0")}`);
  return Buffer.concat([field(1, key), field(2, value)]);
}

/** RangeRequest: key = 1, serializable = 7: read from the store of the member that is asked. */
export function encodeRange(number: number, isSerializable: boolean): Buffer {
  const key = field(1, Buffer.from(`k${String(number % KEYS).padStart(8, "0")}`));
  return isSerializable ? Buffer.concat([key, Buffer.from([(7 << 3) | 0, 1])]) : key;
}

function field(number: number, bytes: Buffer): Buffer {
  const length: number[] = [];
  for (let rest = bytes.length; ; rest >>= 7) {
    length.push(rest >= 0x80 ? (rest & 0x7f) | 0x80 : rest);
    if (rest < 0x80) break;
  }
  return Buffer.concat([Buffer.from([(number << 3) | 2, ...length]), bytes]);
}

export async function putOnce(client: Client, timeoutMs: number): Promise<void> {
  await call(client, PUT, encodePut(Buffer.alloc(256)), timeoutMs);
}
