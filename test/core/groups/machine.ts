// Runs the machine of consumer groups with the state of a log: every change that it proposes is
// committed when the test says so.

import type {
  Instant,
  LogIndex,
  PartitionId,
  RequestId,
  Term,
  WallMs,
} from "../../../src/core/base/ids.ts";
import type { GroupChange } from "../../../src/core/entries/groups.ts";
import type { GroupAnswer, GroupRequest } from "../../../src/core/groups/group-requests.ts";
import { GROUP_OPTIONS, Groups } from "../../../src/core/groups/groups.ts";
import type { GroupEvent } from "../../../src/core/groups/protocol.ts";
import { GroupTable } from "../../../src/core/state/groups.ts";
import { History } from "../../../src/core/state/history.ts";

export class Leader {
  /** In milliseconds. */
  now = 0;
  term = 1;
  table = new GroupTable(new History());
  groups: Groups;
  readonly topics: Record<string, number[]> = { a: [1, 2, 3, 4] };
  readonly answers = new Map<number, GroupAnswer>();
  /** Proposed, and not committed. */
  readonly changes: Extract<GroupChange, { kind: "generation" }>[] = [];
  isCommitting = true;
  /** Everything that is committed. */
  readonly log: { readonly change: GroupChange }[] = [];
  #requests = 0;

  constructor() {
    this.groups = this.#lead();
  }

  #lead(): Groups {
    const log = {
      partitionsOf: (topic: string) => (this.topics[topic] ?? []) as PartitionId[],
      generationOf: (group: string) => this.table.generationOf(group),
    };
    const groups = new Groups(log, GROUP_OPTIONS);
    const term = this.term++ as Term;
    groups.step(this.#at, { kind: "lead", term, groups: this.table.inUse() });
    return groups;
  }

  /** Another node takes over. What was proposed and not committed is lost. */
  changeLeader(): void {
    this.step({ kind: "follow" });
    this.changes.length = 0;
    this.groups = this.#lead();
  }

  get #at(): Instant {
    return (this.now * 1000) as Instant;
  }

  step(event: GroupEvent): void {
    this.groups.step(this.#at, event);
    this.#drain();
  }

  #drain(): void {
    for (let out = this.groups.takeOutput(); out !== null; out = this.groups.takeOutput()) {
      for (const { id, answer } of out.answers) this.answers.set(id, answer);
      this.changes.push(...out.changes);
      if (this.isCommitting) this.commit();
    }
  }

  commit(): void {
    for (const change of this.changes.splice(0)) {
      this.append(change);
      const { group, generation } = change;
      this.groups.step(this.#at, { kind: "begun", group, generation: generation.number });
    }
    this.#drain();
  }

  /** Null, or the code of the refusal. */
  append(change: GroupChange): string | null {
    const fault =
      (change.kind === "commit" ? this.groups.checkCommit(this.#at, change) : null) ??
      this.table.check(change, 0 as WallMs);
    if (fault != null) return fault.code;
    this.log.push({ change });
    this.table.accept(change, this.log.length as LogIndex, 0 as WallMs);
    return null;
  }

  /** Lets time pass, with all deadlines. */
  pass(ms: number): void {
    const end = this.now + ms;
    while (this.groups.deadline <= end * 1000) {
      this.now = Math.max(this.now, Math.ceil(this.groups.deadline / 1000));
      this.step({ kind: "deadline" });
    }
    this.now = end;
  }

  /** Returns the number of the request, for `answers`. */
  ask(request: GroupRequest): number {
    const id = ++this.#requests;
    this.step({ kind: "request", id: id as RequestId, request });
    return id;
  }

  cancel(id: number, group: string): void {
    this.step({ kind: "cancelled", id: id as RequestId, group });
  }
}
