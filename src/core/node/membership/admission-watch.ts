// Warns in a node's own log when it reaches its cluster and is not admitted. The leader knows the
// reason, but an operator first looks at the node that does not become ready.

import { after, type Instant, type Micros, millis, NEVER } from "../../base/ids.ts";
import type { Duty } from "../duty.ts";
import type { Links } from "../links/links.ts";
import type { OutputDraft } from "../output.ts";
import type { NodeOptions } from "../protocol.ts";
import type { Replica } from "../replica.ts";
import { HELLO_NAMES_MAX } from "../wire/wire.ts";

/** Discovery and automatic replacement usually admit a node within this time. */
const GRACE_PERIOD: Micros = millis(10_000);
const REPEAT_EVERY: Micros = millis(300_000);

export class AdmissionWatch implements Duty {
  deadline: Instant = NEVER;
  readonly #options: NodeOptions;
  readonly #replica: Replica;
  readonly #links: Links;
  readonly #output: OutputDraft;

  constructor(options: NodeOptions, replica: Replica, links: Links, output: OutputDraft) {
    this.#options = options;
    this.#replica = replica;
    this.#links = links;
    this.#output = output;
  }

  advance(now: Instant): void {
    const why = this.#replica.raft?.leader === null ? this.#diagnose(this.#links) : null;
    if (why === null) this.deadline = NEVER;
    else if (this.deadline === NEVER) this.deadline = after(now, GRACE_PERIOD);
    else if (now >= this.deadline) {
      this.#output.notice("warn", "not-a-member", { why });
      this.deadline = after(now, REPEAT_EVERY);
    }
  }

  /** Null if this node reaches no cluster, or is a member of one that has no leader. */
  #diagnose({ greetings }: Links): string | null {
    const { name, address } = this.#options;
    const { hasLog, state, self } = this.#replica;
    const lists = greetings.flatMap(({ clusterInfo }) =>
      clusterInfo?.hasLog === true ? [clusterInfo.members] : [],
    );
    if (lists.length === 0) return null;
    const isListed = lists.some((names) => names.includes(name) || names.length >= HELLO_NAMES_MAX);
    const add = `\`cairn admin add ${name} ${address}\``;
    if (!hasLog) {
      if (!isListed) return `the cluster has not added this node: run ${add}`;
      const replace = `\`cairn admin replace ${name} ${name} ${address}\``;
      return `the cluster lists ${name}, but this node is empty: once there is a leader, run ${replace}`;
    }
    if (isListed && state.membership.members.some(({ id }) => id === self)) return null;
    return (
      `this node was removed from the cluster: run ${add}. If the leader refuses its old log, as it ` +
      "may with compacted topics, start it with an empty directory (in Kubernetes: delete its " +
      "volume claim and its pod)"
    );
  }
}
