// Requests that read and change the settings of the cluster.

import type { Fault } from "../../../core/base/faults.ts";
import {
  CLUSTER_SETTING_NAMES,
  CLUSTER_SETTINGS,
  parseSettings,
  type SettingChanges,
} from "../../../core/entries/cluster-settings.ts";
import type { SettingDescription } from "../../proto/generated/messages.ts";
import { type Access, clusterNeed, DESCRIBE } from "../access.ts";
import type { Caller } from "../caller.ts";
import type { AppendConditions, Done, NodeRequests } from "../node-requests.ts";

export class SettingRequests {
  readonly #node: NodeRequests;
  readonly #access: Access;

  constructor(node: NodeRequests, access: Access) {
    this.#node = node;
    this.#access = access;
  }

  /** What has been set, as far as this member knows. Checks no rights. */
  get known(): SettingChanges {
    return this.#node.status()?.settings ?? {};
  }

  async list(caller: Caller): Promise<{ settings: SettingDescription[] } | Fault> {
    const fault =
      this.#access.refusal(caller, DESCRIBE) ?? (await this.#node.freshen(caller, "linearizable"));
    if (fault !== null) return fault;
    const { known } = this;
    const settings = CLUSTER_SETTING_NAMES.map((name) => {
      const value = known[name] ?? null;
      return { name, value: value ?? CLUSTER_SETTINGS[name].standard, isSet: value !== null };
    });
    return { settings };
  }

  /** Changes all of the settings or none. Null returns one to its default. */
  async change(
    caller: Caller,
    given: Readonly<Record<string, unknown>>,
    conditions: AppendConditions = {},
  ): Promise<Done | Fault> {
    const fault = this.#access.refusal(caller, clusterNeed("alter-configs"));
    if (fault !== null) return fault;
    const changes = parseSettings(given);
    if (typeof changes === "string") return { code: "malformed", what: changes };
    if (Object.keys(changes).length === 0) return { kind: "done" };
    return this.#node.change(caller, { kind: "settings", changes }, conditions);
  }
}
