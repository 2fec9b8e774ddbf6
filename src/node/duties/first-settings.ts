// Writes the settings of the cluster that this node was started with into the log, each only if no
// entry has ever named it. So a restart never undoes what an operator has changed since.

import { AGEING_LEVEL } from "../../base/features.ts";
import { after, type Instant, NEVER, type WallMs } from "../../base/ids.ts";
import { CLUSTER_SETTING_NAMES, formatSetting } from "../../entries/cluster-settings.ts";
import { controlDraft } from "../../entries/control.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "./duties.ts";

export class FirstSettings implements Duty {
  readonly #context: NodeContext;
  /** Raft may refuse the proposal, for example during a leadership transfer. */
  #retryAt: Instant = NEVER;
  #hasCompared = false;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  get deadline(): Instant {
    return this.#retryAt;
  }

  advance(now: Instant): void {
    if (this.#retryAt <= now) this.#retryAt = NEVER;
    const { replica, options } = this.#context;
    const { firstSettings } = options;
    if (firstSettings === undefined) return;
    this.#warnOfIgnored();
    if (this.#retryAt !== NEVER || replica.raft?.role !== "leader") return;
    replica.settleEvents();
    const known = replica.state.settings.changesAt();
    const missing = Object.entries(firstSettings).filter(([name]) => !Object.hasOwn(known, name));
    if (missing.length === 0 || replica.state.latestFeatureLevel < AGEING_LEVEL) return;
    this.#retryAt = after(now, options.electionTimeoutMax);
    const changes = Object.fromEntries(missing);
    replica.propose(now, controlDraft({ kind: "settings", changes }, 0 as WallMs), () => undefined);
  }

  /** Warns once, as soon as this node has an entry of the present term. */
  #warnOfIgnored(): void {
    const { replica, options, output } = this.#context;
    const { committed, settings } = replica.state;
    if (this.#hasCompared || !replica.raft?.leader || committed.term !== replica.raft.term) return;
    this.#hasCompared = true;
    const known = settings.changesAt(committed.index);
    for (const setting of CLUSTER_SETTING_NAMES) {
      const [given, value] = [options.firstSettings?.[setting], settings.committed[setting]];
      if (typeof given !== "number" || known[setting] === undefined || given === value) continue;
      const why =
        `the cluster already has the value ${formatSetting(setting, value)}: ` +
        `remove the setting from this agent, or, if the whole cluster should follow it, change it with \`cairn settings set ${setting}=${formatSetting(setting, given)}\``;
      output.notice("warn", "setting-ignored", { setting, why });
    }
  }
}
