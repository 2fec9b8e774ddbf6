// Collects the settings that the voters were started with, from their reports (health.ts). Whatever
// acts on such a setting asks here, so that the outcome does not depend on which member leads.

import type { Instant, MemberId } from "../../base/ids.ts";
import type { RetentionLimits } from "../../log/retention/retention.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duties/duties.ts";
import type { Links } from "../peers/links.ts";
import type { ReportedSettings } from "../peers/wire/report-wire.ts";
import type { PeerPayload } from "../peers/wire/wire.ts";
import type { NodeOptions } from "../protocol.ts";

interface Report {
  /** COMPAT 0.4: its reports have no settings. */
  readonly settings: ReportedSettings | undefined;
  /** Identifies the sender's process. The next one may have other settings. */
  readonly start: number;
}

/** A node's values for the settings of the cluster, and for the retention of `default`. */
export function reportedSettingsOf(options: NodeOptions): ReportedSettings {
  const { firstSettings, retentionMs, retentionBytes } = options;
  const all = { ...firstSettings, "retention-ms": retentionMs, "retention-bytes": retentionBytes };
  return Object.fromEntries(
    Object.entries(all).flatMap(([name, value]) =>
      typeof value === "number" ? [[name, value]] : [],
    ),
  );
}

export class VoterSettings implements Duty {
  readonly #context: NodeContext;
  readonly #links: Links;
  readonly #own: ReportedSettings;
  readonly #reports = new Map<MemberId, Report>();

  constructor(context: NodeContext, links: Links) {
    this.#context = context;
    this.#links = links;
    this.#own = reportedSettingsOf(context.options);
  }

  onMessage(_now: Instant, from: MemberId, { kind, message }: PeerPayload): void {
    if (kind !== "report") return;
    const { members } = this.#context.replica.state.membership;
    this.#reports.set(from, { settings: message.settings, start: this.#links.startOf(from) });
    for (const peer of this.#reports.keys())
      if (!members.some(({ id }) => id === peer)) this.#reports.delete(peer);
  }

  /** The other voters that are down, or have not reported this node's value of the setting. */
  dissenters(name: string): MemberId[] {
    const { self, state } = this.#context.replica;
    const { voters, outgoing } = state.membership;
    const agrees = (id: MemberId): boolean =>
      this.#links.isUp(id) && this.#reportOf(id)?.settings?.[name] === this.#own[name];
    return [...new Set([...voters, ...outgoing])].filter((id) => id !== self && !agrees(id));
  }

  /**
   * The retention of `default`: a record goes only if the limits of a majority would delete it. These
   * limits are not in the log, so waiting for all voters would fill the disks while one is down.
   */
  get retention(): RetentionLimits {
    return { bytesMax: this.#limit("retention-bytes"), ageMsMax: this.#limit("retention-ms") };
  }

  #limit(name: string): number | null {
    if (this.#reports.size === 0 && this.#own[name] === undefined) return null;
    const ofMajority = (ids: readonly MemberId[]): number | undefined =>
      ids.map((id) => this.#valueAt(id, name) ?? Infinity).sort((a, b) => a - b)[ids.length >> 1];
    const { voters, outgoing } = this.#context.replica.state.membership;
    const limit = Math.max(ofMajority(voters) ?? Infinity, ofMajority(outgoing) ?? 0);
    return limit === Infinity ? null : limit;
  }

  /** COMPAT 0.4: such a voter is assumed to have our value, so retention goes on during an upgrade. */
  #valueAt(voter: MemberId, name: string): number | undefined {
    if (voter === this.#context.replica.self) return this.#own[name];
    const report = this.#reportOf(voter);
    if (report !== undefined) return (report.settings ?? this.#own)[name];
    // COMPAT 0.2: it sends no reports.
    const hello = this.#links.helloOf(voter);
    return hello === null || hello.knowsReports ? undefined : this.#own[name];
  }

  #reportOf(peer: MemberId): Report | undefined {
    const report = this.#reports.get(peer);
    return report?.start === this.#links.startOf(peer) ? report : undefined;
  }
}
