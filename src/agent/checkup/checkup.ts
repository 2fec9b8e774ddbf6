// Keeps an agent's report of its setup current, and derives the cluster's findings from the reports
// of all members. Findings block nothing.

import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { traceOf } from "../../adapters/disk/file-watch.ts";
import { EMPTY_SETUP, type MemberSetup } from "../../base/member-setup.ts";
import type { Notice } from "../../base/notice.ts";
import { type ClusterFinding, keyOfFinding, type ProblemCode } from "../../base/problems.ts";
import { isClusterSetting, withStandards } from "../../entries/cluster-settings.ts";
import type { NodeHost } from "../../node/ports.ts";
import type { Telemetry } from "../../ports/telemetry.ts";
import type { Need } from "../../service/access.ts";
import type { Examination } from "../../service/requests/admin.ts";
import type { AgentBackups } from "../agent-backups.ts";
import type { AgentConfig } from "../config/config.ts";
import { fieldName, SETTINGS } from "../config/settings.ts";
import type { AgentSecurity } from "../security/agent-security.ts";
import type { AgentUsers } from "../security/agent-users.ts";
import { diagnose } from "./diagnosis.ts";
import { digestsOf, filesOf, type OwnFiles, readOwnFiles } from "./own-files.ts";
import { allWarnings, type Warning } from "./start-warnings.ts";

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
  readonly users: Pick<AgentUsers, "ofFile" | "survey">;
  readonly backups: Pick<AgentBackups, "newestMs" | "probe"> | null;
  readonly telemetry: Telemetry;
}

export class Checkup {
  readonly #parts: CheckupParts;
  #setup: MemberSetup;
  /** The settings of the next start, if they are valid. */
  #next: AgentConfig;
  #contents: OwnFiles = {};
  /** The steps at which the next start would fail. */
  #failingSteps: readonly string[] = [];
  #warnings: readonly Warning[] = [];
  #bucketProblem: ProblemCode | null = null;
  #isProbeDue = true;
  #isProbing = false;
  #files: readonly string[];
  /** The state of the files when they were last read; null to read them again. */
  #trace: string | null = null;
  #polling: Promise<void> | null = null;
  #beats = 0;
  /** The beat at which each fault was first seen. */
  #faults = new Map<string, number>();

  constructor(parts: CheckupParts) {
    const { config, version } = parts;
    this.#parts = parts;
    this.#next = config;
    this.#files = filesOf(config);
    this.#setup = {
      ...EMPTY_SETUP,
      version,
      startedMs: Date.now(),
      backupEveryMs: config.backup?.everyMs ?? 0,
    };
  }

  findings(allows: (need: Need) => boolean = () => false): ClusterFinding[] {
    const { host, users } = this.#parts;
    const survey = host.survey?.();
    if (!survey) return [];
    const { name, members, featureLevel } = host.status();
    return diagnose({
      self: name,
      nowMs: Date.now(),
      featureLevel,
      members,
      setups: [{ ...this.#setup, name, clockAheadMs: 0 }, ...survey.setups],
      unlimitedTopics: survey.unlimitedTopics,
      users: users.survey(),
      allows,
    });
  }

  /** For the status. It includes a file that was edited a moment ago. */
  async examine(allows: (need: Need) => boolean): Promise<Examination> {
    await Promise.race([this.#poll(), sleep(FRESH_MS_MAX, null, { ref: false })]);
    return { version: this.#parts.version, findings: this.findings(allows) };
  }

  /** Call it when the node begins to serve, and then every few seconds. */
  beat(): void {
    const beat = ++this.#beats;
    // These may change without a change of a file: a certificate ages, or too many files were open.
    if (beat % LASTING_BEATS === 0) {
      this.#warnings = [...allWarnings(this.#parts.config, this.#contents)];
      if (this.#failingSteps.length > 0) this.#trace = null;
      if (this.#bucketProblem !== null) this.#askForProbe();
    }
    void this.#probeBucket();
    void this.#poll();
    this.#report();
    const before = this.#faults;
    this.#faults = new Map();
    for (const fault of this.findings().filter(({ level }) => level === "fault")) {
      const since = before.get(keyOfFinding(fault)) ?? beat;
      this.#faults.set(keyOfFinding(fault), since);
      const facts = { finding: fault.code, why: fault.what, remedy: fault.remedy };
      if (beat - since === LASTING_BEATS)
        this.#parts.telemetry.notice({ level: "warn", what: "fault-found", facts });
    }
  }

  /** Call it with each event of the agent. */
  noticed({ what }: Notice): void {
    if (what === "backup-failed" || what === "backup-stored") {
      this.#setup = { ...this.#setup, backupFailedMs: what === "backup-failed" ? Date.now() : 0 };
      this.#askForProbe();
      this.#report();
    }
    if (!what.endsWith("-reloaded")) return;
    this.#trace = null;
    void this.#poll();
  }

  #poll(): Promise<void> {
    this.#polling ??= this.#readChanged().finally(() => {
      this.#polling = null;
    });
    return this.#polling;
  }

  async #readChanged(): Promise<void> {
    // The users may not be loaded yet.
    if (this.#parts.host.status().state === "opening") return;
    const traces: string[] = [];
    for (const file of this.#files) traces.push(await traceOf(file));
    if (traces.join() === this.#trace) return;
    this.#trace = traces.join();
    const { config, security, users } = this.#parts;
    const isValid = this.#readNextConfig();
    const next = await readOwnFiles(this.#next);
    const { files } = isDeepStrictEqual(this.#next, config) ? next : await readOwnFiles(config);
    // The agent goes on with these if their files are wrong.
    const { rules, serverTls, peerTls } = security;
    this.#contents = { ...files, rules, serverTls, peerTls, users: users.ofFile };
    const isRenamed =
      this.#next.nodeName !== config.nodeName && this.#next.dataDir === config.dataDir;
    const failing = isRenamed ? ["node-name"] : [...next.faults.keys()];
    this.#failingSteps = isValid ? failing : ["config-file", ...failing];
    this.#warnings = [...allWarnings(config, this.#contents)];
    this.#setup = {
      ...this.#setup,
      digests: digestsOf(config, this.#contents),
      nextDigests: this.#failingSteps.length > 0 ? {} : digestsOf(this.#next, next.files),
    };
    this.#askForProbe();
    this.#report();
  }

  /** False if the next start would refuse its settings. */
  #readNextConfig(): boolean {
    const { config, nextConfig } = this.#parts;
    try {
      this.#next = nextConfig();
      this.#files = [...new Set([config, this.#next].flatMap(filesOf))];
      return true;
    } catch {
      this.#next = config;
      return false;
    }
  }

  #askForProbe(): void {
    this.#isProbeDue = true;
    void this.#probeBucket();
  }

  /** While other members take the backups, nothing else would show that this one cannot. */
  async #probeBucket(): Promise<void> {
    const { backups, host } = this.#parts;
    const founding = host.status().founding?.id;
    if (!this.#isProbeDue || this.#isProbing || backups === null || founding === undefined) return;
    this.#isProbeDue = false;
    this.#isProbing = true;
    this.#bucketProblem = await backups.probe(founding);
    this.#isProbing = false;
    this.#report();
  }

  *#ownProblems(): Generator<Warning> {
    const { config, host } = this.#parts;
    yield* this.#warnings;
    for (const detail of this.#failingSteps) yield { what: "start-would-fail", detail };
    const { backupFailedMs, backupEveryMs } = this.#setup;
    if (this.#bucketProblem !== null) yield { what: this.#bucketProblem };
    else if (Date.now() < backupFailedMs + backupEveryMs) yield { what: "backup-failed" };
    if (config.featureLevel < host.status().featureLevel)
      yield { what: "setting-ignored", detail: "feature-level" };
    const { settings: inLog = {}, pendingSettings = [] } = host.survey?.() ?? {};
    if (pendingSettings.length > 0)
      yield { what: "setting-pending", detail: pendingSettings.join("; ") };
    for (const name of SETTINGS.keys()) {
      const field = fieldName(name) as keyof AgentConfig;
      const next = this.#next[field];
      if (isClusterSetting(name) && inLog[name] !== undefined) {
        if (next !== null && next !== withStandards(inLog)[name])
          yield { what: "setting-ignored", detail: name };
      } else if (!isDeepStrictEqual(next, config[field]))
        yield { what: "restart-needed", detail: name };
    }
  }

  #report(): void {
    const { host, backups } = this.#parts;
    const problems: Record<string, string> = {};
    for (const { what, detail = "" } of this.#ownProblems())
      problems[what] = problems[what] ? `${problems[what]}, ${detail}` : detail;
    this.#setup = { ...this.#setup, problems, backupMs: backups?.newestMs() ?? 0 };
    if (host.status().state === "serving") host.discovered({ kind: "setup", setup: this.#setup });
  }
}
