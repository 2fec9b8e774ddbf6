// Divides the process's file descriptors: first the log, then peers, then clients. If the limit is
// too low for the configured connections, the agent accepts fewer and logs a warning.

import { readdirSync, readFileSync } from "node:fs";
import type { Telemetry } from "../core/ports/telemetry.ts";
import type { AgentLimitName, Limits } from "./config/limits.ts";

export interface DescriptorShare {
  /** The limits, with those of connections lowered if there are too few descriptors. */
  readonly limits: Limits;
  /** How many files of the log are kept open. */
  readonly openFilesMax: number;
  /** The number of descriptors that all configured limits need. */
  readonly wanted: number;
}

/** A file of the log has a second descriptor for synchronous writes. */
const EACH_FILE = 2;
const OPEN_FILES_MAX = 64;
/** For links to peers, gossip, probes, backups and name lookups. */
const OTHERS_MAX = 128;
/** About what Node.js has open before the node starts. */
const OPEN_AT_START = 24;
const SMALLEST = 4;
/** Shares of what the log leaves. Clients get the rest. */
const SHARES: Readonly<Partial<Record<AgentLimitName, number>>> = {
  "peer-connections": 1 / 4,
  "login-connections": 1 / 8,
  "silent-connections": 1 / 8,
  "rest-connections": 1 / 8,
};

/** `open` descriptors are already in use. */
export function shareDescriptors(limits: Limits, limit: number, open: number): DescriptorShare {
  const openFilesMax = clamp(limit / 16, 8, OPEN_FILES_MAX);
  const kept = open + openFilesMax * EACH_FILE + clamp(limit / 4, 32, OTHERS_MAX);
  const names = [...Object.keys(SHARES), "connections"] as AgentLimitName[];
  const connections = names.reduce((sum, name) => sum + limits[name], 0);
  const wanted = open + OPEN_FILES_MAX * EACH_FILE + OTHERS_MAX + connections;
  if (wanted <= limit) return { limits, openFilesMax, wanted };
  const lowered: Record<AgentLimitName, number> = { ...limits };
  let left = limit - kept;
  for (const [name, share] of Object.entries(SHARES) as [AgentLimitName, number][]) {
    lowered[name] = Math.min(limits[name], clamp((limit - kept) * share, SMALLEST, limits[name]));
    left -= lowered[name];
  }
  lowered.connections = clamp(left, 1, limits.connections);
  return { limits: lowered, openFilesMax, wanted };
}

/** Uses this process's limit, and warns if it is too low. */
export function fitToDescriptors(limits: Limits, telemetry: Telemetry): DescriptorShare {
  const limit = descriptorLimit() ?? Number.POSITIVE_INFINITY;
  const share = shareDescriptors(limits, limit, openDescriptors());
  if (share.wanted > limit) {
    const { connections } = share.limits;
    const remedy = `raise the limit of open files to ${share.wanted} (ulimit -n, LimitNOFILE), or lower connections in limits`;
    const facts = { limit, wanted: share.wanted, clientsMax: connections, remedy };
    telemetry.notice({ level: "warn", what: "few-descriptors", facts });
  }
  return share;
}

export function hasEnoughDescriptors(limits: Limits): boolean {
  const limit = descriptorLimit();
  return limit === null || shareDescriptors(limits, limit, OPEN_AT_START).wanted <= limit;
}

function clamp(value: number, low: number, high: number): number {
  return Math.max(Math.min(low, high), Math.min(Math.floor(value), high));
}

/** Null on systems other than Linux, where this limit cannot be read. */
function descriptorLimit(): number | null {
  try {
    const limits = readFileSync("/proc/self/limits", "utf8");
    const soft = /^Max open files\s+(\d+)/m.exec(limits)?.[1];
    return soft === undefined ? null : Number(soft);
  } catch {
    return null;
  }
}

function openDescriptors(): number {
  try {
    return readdirSync("/proc/self/fd").length;
  } catch {
    return 0;
  }
}
