// In a container, commands get the same variables as the agent. Those say where it listens and where its
// certificates are, so a command needs no flags there.

import { bracketed, isUnspecified, splitAddress } from "../agent/config/member-names.ts";
import type { ClusterFlags } from "./hints.ts";

/** The flags that reach the agent of this environment; null if the environment describes none. */
export function localAgentFlags(
  typed: ClusterFlags,
  environment: NodeJS.ProcessEnv = process.env,
): ClusterFlags | null {
  const setting = (name: string) => environment[`CAIRN_${name}`]?.trim() || undefined;
  // A file may say anything else.
  if (setting("DATA_DIR") === undefined || setting("CONFIG_FILE") !== undefined) return null;
  const listen = setting("ADVERTISE_ADDR") ?? setting("BIND_ADDR") ?? "127.0.0.1";
  const host = splitAddress(listen)?.host ?? listen.replace(/^\[|\]$/g, "");
  const own = `${isUnspecified(host) ? "127.0.0.1" : bracketed(host)}:${setting("RPC_PORT") ?? 8400}`;
  const addr = setting("PEERS")?.replace(/[^,=]*=/g, "") ?? own;
  const { certsDir, tlsCaFile, tlsCertFile, tlsKeyFile, plaintext } = typed;
  if (certsDir ?? tlsCaFile ?? tlsCertFile ?? tlsKeyFile ?? plaintext) return { addr };
  const certs = setting("CERTS_DIR");
  if (certs !== undefined) return { addr, certsDir: certs };
  const needsTls = setting("SERVER_TLS_CERT_FILE") ?? typed.as ?? typed.user;
  return needsTls === undefined ? { addr, plaintext: true } : { addr };
}
