// Notices a program that calls a backend past its proxy, where no fault can strike. MongoDB's drivers do
// that: they ask the server for its address, and go on there.

import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { InvalidTest } from "./options.ts";
import type { Instance, Supervisor } from "./supervisor.ts";

/** 127.x.x.x, also within IPv6, and ::1, as a little-endian kernel lists them. */
const LOOPBACK = /^((0{16}FFFF0000)?\w{6}7F|0{24}01000000)$/;

/** Call it while the instance works. It needs Linux, and sees only connections that are open now. */
export function lookForDirectConnections({ backends, command }: Instance): void {
  for (const proxy of backends.values()) {
    if (proxy.hasDirectConnection || !proxy.isOnLoopback) continue;
    const sockets = socketsTo(proxy.backend.port);
    proxy.hasDirectConnection =
      sockets.size > 0 &&
      command.groups.pids().some((pid) => filesOf(pid).some((file) => sockets.has(file)));
  }
}

/**
 * Refuses a backend with two signs of a bypass, and returns warnings. One sign alone may be harmless:
 * a program may write in batches, or keep a connection for other work, and a server may put links
 * to itself into its answers.
 */
export function checkBypasses(
  { backends }: Instance,
  { visits }: Supervisor,
  records: number,
): string[] {
  return [...backends].flatMap(([name, { backend, hasDirectConnection, hasOnlyReferrals }]) => {
    const calls =
      visits.points.find(({ at, site }) => at === "before-call" && site === name)?.visits ?? 0;
    const signs = [
      hasDirectConnection && `it has connected to port ${backend.port} itself`,
      hasOnlyReferrals && "each answer through the proxy has named the server's own address",
      calls < records && `only ${calls} of its calls passed the proxy, for ${records} records`,
    ].filter((sign) => sign !== false);
    const remedy = `It must use only the address in $${name}; for MongoDB, add directConnection=true to the URL. If it cannot, use marks in place of --backend.`;
    if (signs.length > 1)
      throw new InvalidTest("bad-backend", [
        `the program bypasses --backend ${name}: ${signs.join(", and ")}`,
        remedy,
      ]);
    return hasDirectConnection
      ? `The program bypasses --backend ${name} in part: ${signs[0]}, and no fault strikes those calls. ${remedy}`
      : [];
  });
}

/** The sockets that are connected to this port of loopback, as /proc names them among a process's files. */
function socketsTo(port: number): Set<string> {
  const lines = ["tcp", "tcp6"].flatMap((table) =>
    unlessGone(() => readFileSync(`/proc/net/${table}`, "latin1").split("\n")),
  );
  return new Set(
    lines.flatMap((line) => {
      const fields = line.trim().split(/\s+/);
      const [host = "", digits = ""] = fields[2]?.split(":") ?? [];
      return LOOPBACK.test(host) && Number.parseInt(digits, 16) === port
        ? `socket:[${fields[9]}]`
        : [];
    }),
  );
}

function filesOf(pid: number): string[] {
  return unlessGone(() => readdirSync(`/proc/${pid}/fd`)).flatMap((fd) =>
    unlessGone(() => [readlinkSync(`/proc/${pid}/fd/${fd}`)]),
  );
}

/** A process or a file may end at any time, and other systems have no /proc. */
function unlessGone(read: () => string[]): string[] {
  try {
    return read();
  } catch {
    return [];
  }
}
