// An agent's certificates, for clients and for peers, and its access rules. They are checked at the
// start, and reloaded when their files change.

import { readCertificates } from "../../client/connection/pem-certificates.ts";
import { readRevoked } from "../../client/connection/revocations.ts";
import { plural } from "../../core/base/encoding/counts.ts";
import type { Authorizer } from "../../core/ports/authorizer.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import type { AgentConfig, TlsFiles } from "../config/config.ts";
import type { AccessRules, RuleFiles } from "./access-rules.ts";
import { expiryOf, findEndMs } from "./certificate-expiry.ts";
import { advertisedHosts, hostsMissingIn } from "./certificate-hosts.ts";
import { ExpiryWarnings, Reloader, type ReloadSource } from "./reload.ts";
import { checkPeerCertificate, readTlsFiles, samePems, type TlsPems } from "./tls-files.ts";

type Kind = "server" | "peer";

/** The users of certificates: the servers for clients and the links to peers. */
export interface CertificateUser {
  /**
   * Uses these certificates for new connections, and closes those of revoked ones. Throws, and
   * changes nothing, if they are unusable.
   */
  replaceCertificates(pems: TlsPems): void;
}

export class AgentSecurity {
  readonly #config: AgentConfig;
  readonly #pems: Record<Kind, TlsPems | null>;
  #endMs: number;
  #rules: AccessRules | null;
  #telemetry: Telemetry | null = null;
  #reloader: Reloader | null = null;
  #warnings: ExpiryWarnings | null = null;

  private constructor(config: AgentConfig, rules: AccessRules | null) {
    this.#config = config;
    this.#pems = { server: readPems(config, "server"), peer: readPems(config, "peer") };
    this.#endMs = findEndMs(Object.values(this.#pems));
    this.#rules = rules;
  }

  /** Throws a CommandError that names the setting and the file. */
  static async open(config: AgentConfig): Promise<AgentSecurity> {
    return new AgentSecurity(config, await openRulesIfAny(config));
  }

  get rules(): AccessRules | null {
    return this.#rules;
  }

  get serverTls(): TlsPems | null {
    return this.#pems.server;
  }

  get peerTls(): TlsPems | null {
    return this.#pems.peer;
  }

  /** Whether a certificate in use, or its CA, has expired. No new connection then succeeds. */
  get hasEnded(): boolean {
    return Date.now() >= this.#endMs;
  }

  /** Decides by the current rules, unless everyone is allowed. */
  get authorizer(): Authorizer {
    if (this.#config.allowEveryone) return { allows: () => true };
    const rules = () => this.#rules as AccessRules;
    return {
      allows: (subject, object, action) => rules().casbin.allows(subject, object, action),
      isPolicy: true,
      ruleFor: (subject, object, action) => {
        const { by } = rules().casbin.explain(subject, object, action);
        return by && `${rules().policy.file}:${by.line}: ${by.text}`;
      },
      hasRules: (subject) => rules().casbin.hasRules(subject),
      isRole: (name) => rules().casbin.isRole(name),
    };
  }

  /** When this node's own certificates expire. `to` is server or peer. */
  expiries(): { to: string; notAfterMs: number }[] {
    return (["server", "peer"] as const).flatMap((to) => {
      const pems = this.#pems[to];
      const [own] = pems === null ? [] : readCertificates(pems.cert);
      return own === undefined ? [] : [{ to, notAfterMs: Date.parse(own.validTo) }];
    });
  }

  /** Reloads files that change and warns of certificates that expire soon, until `close`. */
  watch(
    telemetry: Telemetry,
    users: Readonly<Record<Kind, CertificateUser>>,
    everyMs?: number,
  ): void {
    const { aclModelFile, aclPolicyFile } = this.#config;
    const ruleFiles = [aclModelFile, aclPolicyFile].filter((file) => file !== null);
    const sources: ReloadSource[] = [
      ...this.#certificates("server", users.server),
      ...this.#certificates("peer", users.peer),
      {
        what: "access-rules",
        files: ruleFiles,
        reload: () => this.#reloadRules(),
      },
    ];
    this.#telemetry = telemetry;
    this.#warnOfRules();
    this.#reloader = new Reloader(
      telemetry,
      sources.filter(({ files }) => files.length > 0),
      everyMs,
    );
    this.#warnings = new ExpiryWarnings(telemetry, () => this.#certificatesInUse());
  }

  close(): void {
    this.#reloader?.close();
    this.#warnings?.close();
  }

  #certificates(kind: Kind, user: CertificateUser): ReloadSource[] {
    const files = filesOf(this.#config, kind);
    if (files === null) return [];
    const reload = async () => {
      const pems = readPems(this.#config, kind);
      const before = this.#pems[kind];
      if (pems === null || (before !== null && samePems(pems, before))) return null;
      if (kind === "server" && before !== null) checkHostsStay(this.#config, files, before, pems);
      user.replaceCertificates(pems);
      this.#pems[kind] = pems;
      this.#endMs = findEndMs(Object.values(this.#pems));
      this.#warnings?.check();
      return describePems(pems);
    };
    return [{ what: `${kind}-certificates`, files: [files.cert, files.key, files.ca], reload }];
  }

  async #reloadRules(): Promise<string | null> {
    const rules = await openRules(this.#config);
    const { model, policy } = this.#rules ?? {};
    if (rules.model.text === model?.text && rules.policy.text === policy?.text) return null;
    this.#rules = rules;
    this.#warnOfRules();
    return `${rules.casbin.ruleCount} rules`;
  }

  #warnOfRules(): void {
    for (const why of this.#rules?.casbin.warnings ?? []) {
      this.#telemetry?.notice({ level: "warn", what: "access-rules-doubtful", facts: { why } });
    }
  }

  #certificatesInUse(): { file: string; pem: string }[] {
    return (["server", "peer"] as const).flatMap((kind) => {
      const files = filesOf(this.#config, kind);
      const pems = this.#pems[kind];
      if (files === null || pems === null) return [];
      return [
        { file: files.cert, pem: pems.cert.toString() },
        { file: files.ca, pem: pems.ca.toString() },
      ];
    });
  }
}

function filesOf(config: AgentConfig, kind: Kind): TlsFiles | null {
  return kind === "server" ? config.serverTls : config.peerTls;
}

export function readPems(config: AgentConfig, kind: Kind): TlsPems | null {
  const files = filesOf(config, kind);
  if (files === null) return null;
  const pems = readTlsFiles(files, (part) => `${kind}-tls-${part}-file`);
  if (kind === "peer") checkPeerCertificate(pems, files, config.nodeName);
  return pems;
}

/** Clients could no longer connect if a reload dropped a host that this agent advertises. */
function checkHostsStay(config: AgentConfig, files: TlsFiles, old: TlsPems, next: TlsPems): void {
  const missing = hostsMissingIn(old.cert, advertisedHosts(config));
  const dropped = hostsMissingIn(next.cert, advertisedHosts(config)).filter(
    (host) => !missing.includes(host),
  );
  if (dropped.length === 0) return;
  const what = `does not name ${dropped.join(", ")}, which this agent advertises`;
  const remedy = "renew it with that host, or restart the agent to use it anyway";
  throw new CommandError(`server-tls-cert-file: ${files.cert}: ${what}: ${remedy}`, EXIT.usage);
}

function describePems({ cert, ca }: TlsPems): string {
  const [own] = readCertificates(cert);
  const authorities = readCertificates(ca).length;
  if (own === undefined) return "nothing";
  const { name, notAfter } = expiryOf(own, Date.now());
  const trusted = plural(authorities, "authority", "authorities");
  const { size } = readRevoked(ca);
  return `${name} until ${notAfter}, ${trusted}${size === 0 ? "" : `, ${size} revoked`}`;
}

/** As `openRules`. Null if everyone is allowed and no file has rules. */
export async function openRulesIfAny(config: AgentConfig): Promise<AccessRules | null> {
  const { allowEveryone, aclModelFile, aclPolicyFile } = config;
  return allowEveryone && aclModelFile === null && aclPolicyFile === null
    ? null
    : openRules(config);
}

/** Throws a CommandError that names the file, and the line if there is one. */
export async function openRules(config: RuleFiles): Promise<AccessRules> {
  return (await import("./access-rules.ts")).readRules(config);
}
