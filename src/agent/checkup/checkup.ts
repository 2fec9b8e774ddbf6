// Keeps an agent's report of its setup current, and derives the cluster's findings from the reports
// of all members. Findings block nothing.

import type { X509Certificate } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { traceOf } from "../../adapters/disk/file-watch.ts";
import type { Users } from "../../adapters/kafka/users.ts";
import { readCertificates } from "../../adapters/tls/pem-certificates.ts";
import { type ClusterFinding, keyOfFinding } from "../../base/findings.ts";
import { EMPTY_SETUP, type MemberSetup } from "../../base/member-setup.ts";
import type { Notice } from "../../base/notice.ts";
import type { NodeHost } from "../../node/ports.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Examination } from "../../service/requests/admin.ts";
import type { AgentConfig } from "../config/config.ts";
import { hostsMissingIn } from "../config/doubts.ts";
import type { AgentSecurity } from "../security/agent-security.ts";
import { expiryOf } from "../security/certificate-expiry.ts";
import { type AccessView, diagnose } from "./diagnosis.ts";
import { digestsOf, filesOf, unusableOf } from "./own-files.ts";

/** A fault is logged once it has lasted this many beats. Copying a file to all members takes a while. */
const LASTING_BEATS = 12;
/** The status waits this long for the files, whose disk may hang. */
const FRESH_MS_MAX = 250;

export interface CheckupParts {
  readonly config: AgentConfig;
  /** The settings as the next start would read them. Throws if it would refuse them. */
  readonly nextConfig: () => AgentConfig;
  readonly version: string;
  readonly host: NodeHost;
  readonly security: AgentSecurity;
  readonly users: () => Users;
  readonly access?: () => AccessView;
  readonly backupMs: () => number;
  readonly telemetry: Telemetry;
}

export class Checkup {
  readonly #parts: CheckupParts;
  #setup: MemberSetup;
  #certificates: readonly X509Certificate[] = [];
  #files: readonly string[];
  /** The state of the files when they were last read; null to read them again. */
  #trace: string | null = null;
  #looking: Promise<void> | null = null;
  #beats = 0;
  /** The beat at which each fault was first seen. */
  #faults = new Map<string, number>();

  constructor(parts: CheckupParts) {
    const { config, version } = parts;
    this.#parts = parts;
    this.#files = filesOf(config);
    this.#setup = {
      ...EMPTY_SETUP,
      version,
      startedMs: Date.now(),
      backupEveryMs: config.backup?.everyMs ?? 0,
    };
  }

  get findings(): ClusterFinding[] {
    const { host } = this.#parts;
    const survey = host.survey?.();
    if (!survey) return [];
    const { name, members, featureLevel } = host.status();
    const setups = [{ ...this.#setup, name, clockAheadMs: 0 }, ...survey.setups];
    const access = this.#parts.access?.();
    return diagnose({
      ...survey,
      access,
      setups,
      self: name,
      members,
      featureLevel,
      nowMs: Date.now(),
    });
  }

  /** For the status. It includes a file that was edited a moment ago. */
  async examine(): Promise<Examination> {
    await Promise.race([this.#look(), sleep(FRESH_MS_MAX, null, { ref: false })]);
    return { version: this.#parts.version, findings: this.findings };
  }

  /** Call it when the node begins to serve, and then every few seconds. */
  beat(): void {
    const beat = ++this.#beats;
    // The reason may have passed without a change of the file, as with too many open files.
    if (this.#setup.unusable.length > 0 && beat % LASTING_BEATS === 0) this.#trace = null;
    void this.#look();
    this.#report();
    const before = this.#faults;
    this.#faults = new Map();
    for (const fault of this.findings.filter(({ level }) => level === "fault")) {
      const since = before.get(keyOfFinding(fault)) ?? beat;
      this.#faults.set(keyOfFinding(fault), since);
      const facts = { finding: fault.code, why: fault.what, remedy: fault.remedy };
      if (beat - since === LASTING_BEATS)
        this.#parts.telemetry.notice({ level: "warn", what: "fault-found", facts });
    }
  }

  /** Call it with each event of the agent. */
  noticed({ what }: Notice): void {
    if (what === "backup-failed") this.#setup = { ...this.#setup, backupFailedMs: Date.now() };
    if (what === "backup-failed" || what === "backup-stored") this.#report();
    if (!what.endsWith("-reloaded")) return;
    this.#trace = null;
    void this.#look();
  }

  #look(): Promise<void> {
    this.#looking ??= this.#readChanged().finally(() => {
      this.#looking = null;
    });
    return this.#looking;
  }

  async #readChanged(): Promise<void> {
    // The users may not be loaded yet.
    if (this.#parts.host.status().state === "opening") return;
    const traces: string[] = [];
    for (const file of this.#files) traces.push(await traceOf(file));
    if (traces.join() === this.#trace) return;
    this.#trace = traces.join();
    const { config, security, users } = this.#parts;
    const unusable = await this.#unusable();
    const digests = await digestsOf(config, security, users());
    const { serverTls, peerTls } = security;
    const uncertified = serverTls === null ? [] : hostsMissingIn(serverTls.cert, config);
    const pems = [serverTls, peerTls].flatMap((each) => (each ? [each.cert, each.ca] : []));
    this.#certificates = pems.flatMap((pem) => readCertificates(pem));
    this.#setup = { ...this.#setup, unusable, digests, uncertified };
    this.#report();
  }

  async #unusable(): Promise<string[]> {
    const { config, nextConfig } = this.#parts;
    try {
      const next = nextConfig();
      this.#files = [...new Set([config, next].flatMap(filesOf))];
      const isRenamed = next.nodeName !== config.nodeName && next.dataDir === config.dataDir;
      return isRenamed ? ["node-name"] : await unusableOf(next);
    } catch {
      return ["config-file", ...(await unusableOf(config))];
    }
  }

  #report(): void {
    const expiries = this.#certificates.map((each) => expiryOf(each, Date.now()));
    const [end = ""] = expiries
      .flatMap(({ state, notAfter }) => (state === "valid" ? [] : notAfter))
      .sort();
    this.#setup = {
      ...this.#setup,
      certificateEnd: end.slice(0, 10),
      backupMs: this.#parts.backupMs(),
    };
    const { host } = this.#parts;
    if (host.status().state === "serving") host.discovered({ kind: "setup", setup: this.#setup });
  }
}
