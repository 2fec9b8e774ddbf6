// Checks when a node lets its peers repair its log. A run gives up a node that refuses its damaged
// disk, and damages no disk of a cluster that could not do without it. So neither a needless
// refusal nor a reckless repair would show.

import { instanceOf, type Membership, nameOf } from "../../src/base/cluster-members.ts";
import { controlDraft } from "../../src/base/control.ts";
import { headOf, LOG_START } from "../../src/base/entry.ts";
import type { LogIndex, MemberId } from "../../src/base/ids.ts";
import { storeFile } from "../../src/log/file-names.ts";
import type { IncompleteLog } from "../../src/log/protocol.ts";
import type { Stopped } from "../../src/node/protocol.ts";
import { mayRepair } from "../../src/node/repairable.ts";
import type { RaftStatus } from "../../src/raft/protocol.ts";
import type { Computer, Observer, Stage } from "../observe/observer.ts";
import type { PlannedMishap } from "../plan/plan.ts";

type Checkpoint = NonNullable<IncompleteLog["checkpoint"]>;

/** Damage of these kinds leaves everything that a node needs to start. */
const REPAIRABLE: ReadonlySet<string> = new Set(["records", "topic-records", "last-header"]);

export class RepairableLogs implements Observer {
  #stage: Stage | null = null;
  /** By place: the last membership for which the node's decision was checked. */
  readonly #checked: Membership[] = [];
  /** By place: the node's committed state at that time. */
  readonly #checkpoints: Checkpoint[] = [];
  /** Nodes with such damage, and with other damage. */
  readonly #rotted = new Set<Computer>();
  readonly #mayRefuse = new Set<Computer>();
  #isRotRepairable = false;
  /** What is left of a log may name so few voters that they need every one. */
  #wasSmall = false;

  attach(stage: Stage): void {
    this.#stage = stage;
  }

  mishapBegan(mishap: PlannedMishap): void {
    if (mishap.kind === "bit-rot") this.#isRotRepairable = REPAIRABLE.has(mishap.file);
  }

  bitsRotted(node: Computer): void {
    (this.#isRotRepairable ? this.#rotted : this.#mayRefuse).add(node);
  }

  diskTampered(node: Computer): void {
    this.#mayRefuse.add(node);
  }

  diskCopied(node: Computer): void {
    this.#mayRefuse.add(node);
  }

  entryForged(node: Computer): void {
    this.#mayRefuse.add(node);
  }

  raftChanged(node: Computer, raft: RaftStatus): void {
    const { committedMembership: membership } = raft;
    if (raft.role === "leader") this.#wasSmall ||= raft.membership.voters.length < 3;
    if (this.#checked[node.place] === membership || membership.members.length === 0) return;
    this.#checked[node.place] = membership;
    this.#wasSmall ||= membership.voters.length < 3;
    const [state, at] = [node.host?.committedState(), node.host?.memory()?.committed];
    if (state == null || at === undefined) return;
    const [older, checkpoint] = [this.#checkpoints[node.place], { at, state: state.bytes }];
    this.#checkpoints[node.place] = checkpoint;
    this.#checkDecision(node, raft, { checkpoint, tail: [] }, "in its checkpoint");
    // The members may also have changed since the last checkpoint, or before the first.
    const draft = controlDraft({ kind: "membership", membership }, at.timestamp);
    const { at: end = LOG_START } = older ?? {};
    const tail = [headOf(draft, (end.index + 1) as LogIndex, at.term, end)];
    if (end.term <= at.term)
      this.#checkDecision(node, raft, { checkpoint: older ?? null, tail }, "in an entry");
  }

  #checkDecision(
    node: Computer,
    { self, committedMembership: membership }: RaftStatus,
    left: Pick<IncompleteLog, "checkpoint" | "tail">,
    where: string,
  ): void {
    const identity = { clusterId: "", nodeName: nameOf(self), instanceId: instanceOf(self) };
    const { producersMax = 0 } = this.#stage?.plan.options ?? {};
    for (const lacks of ["end", "start", "bodies"] as const) {
      const isRight = isRepairable(membership, self, lacks);
      if (mayRepair(producersMax, { lacks, identity, ...left }) === isRight) continue;
      const voters = [...membership.voters, ...membership.outgoing].map(nameOf).join(" ");
      const would = `would ${isRight ? "refuse" : "use"} a log that lacks its ${lacks}`;
      this.#report(node, `the voters are ${voters}`, `${would}, with these voters ${where}`);
    }
  }

  nodeStopped(node: Computer, how: Stopped): void {
    if (how.kind !== "failed" || !how.why.includes("the log is damaged")) return;
    const { raft, disk } = node;
    // A running node may stop for damage that only a start can repair.
    if (raft !== null || !this.#rotted.has(node) || this.#mayRefuse.has(node)) return;
    if (disk.hasLied || !disk.isDamaged) return;
    // The checkpoint with which a trimmed log begins may be behind the damage, and is lost then.
    if (this.#wasSmall || !disk.has(storeFile(1 as LogIndex))) return;
    const { mishaps = [] } = this.#stage?.plan ?? {};
    // A read may be wrong, or a failed sync may have lost more.
    if (mishaps.some((each) => each.kind === "disk-error" && each.error !== "full")) return;
    this.#report(node, "only records are damaged, which peers have", `does not start: ${how.why}`);
  }

  #report({ name }: Computer, first: string, second: string): void {
    const facts = [first, `${name} ${second}`];
    this.#stage?.report({ property: "repair-when-safe", facts, at: this.#stage.now, node: name });
  }
}

/** A node without its end does not vote. With other damage it votes, but does not lead. */
function isRepairable({ voters, outgoing }: Membership, self: MemberId, lacks: string): boolean {
  return (outgoing.length === 0 ? [voters] : [voters, outgoing]).every((half) => {
    const others = half.length - (half.includes(self) ? 1 : 0);
    return lacks === "end" ? 2 * others > half.length : others > 0;
  });
}
