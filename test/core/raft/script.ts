// The script language of the transcripts. Each line is a command; the transcript shows under it
// what happened.
//
//   nodes VOTERS [LEARNERS] [JOINERS]   starts the nodes n1, n2 ...
//   log NODE TERMS TERM                 restarts it in a term, with entries of the given terms
//   elect NODE                          lets its deadline pass and all settle; shows the result
//   campaign NODE                       lets its deadline pass
//   propose NODE [COUNT]                this many proposals in one step
//   change NODE VOTERS [LEARNERS]       names separated by commas; "-" for none
//   transfer NODE [TO]                  by default to the voter with the longest log
//   read NODE [patient]
//   write NODE                          completes its oldest write
//   deliver [FROM] [TO] [KIND]          delivers the messages in flight; "-" for any node
//   lose [FROM] [TO] [KIND]
//   hold [FROM] [TO] / release          keeps these messages in flight / lets them go on
//   cut NAMES / heal                    cuts these nodes off from the others
//   crash NODE [WRITES] / restart NODE  this many pending writes had reached the disk
//   lose-end NODE LAST                  crashes it; its log loses the entries after LAST
//   copy NODE / put-back NODE           copies its disk / restarts it from that copy, or a new one
//   full NODE                           its disk takes terms and votes, but no entries
//   trim NODE BACK                      keeps this many committed entries
//   unreachable NODE PEER
//   pass NODE / sleep MS                lets time pass until its deadline / for this long
//   settle                              delivers messages and completes writes until none are left
//   stable                              also lets time pass, until the cluster has converged
//   status                              one line per node
//   peers NODE                          the leader's progress with each peer

import { type ClusterNode, RaftCluster } from "../../../sim/fuzzers/raft/cluster.ts";
import { describeStatus } from "../../../sim/fuzzers/raft/describe.ts";
import { storeHardState } from "../../../sim/fuzzers/raft/host-moves.ts";
import type { Instant, MemberId } from "../../../src/core/base/ids.ts";
import { ms } from "./subject.ts";

const namesIn = (text: string | undefined): string[] =>
  text === undefined || text === "-" ? [] : text.split(",");

/** Runs a script and returns it with everything that happened after each line. */
export function playScript(script: string): string {
  const player = new Player();
  const reported: string[] = [];
  for (const line of script.split("\n").map((each) => each.trim())) {
    if (line === "") continue;
    reported.push(line.startsWith("#") ? line : `> ${line}`);
    if (!line.startsWith("#")) reported.push(...player.play(line).map((each) => `    ${each}`));
  }
  return `${reported.join("\n")}\n`;
}

class Player {
  #cluster = new RaftCluster(1);
  readonly #held: RaftCluster["mail"] = [];

  play(line: string): string[] {
    const [command = "", ...text] = line.split(/\s+/);
    if (command === "nodes") {
      const [voters = 1, learners = 0, joiners = 0] = text.map(Number);
      this.#cluster = new RaftCluster(voters, learners, {}, joiners);
      return [];
    }
    this.#cluster.story = command === "elect" ? null : [];
    const make = this.#commands[command];
    if (make === undefined) throw new Error(`no command: ${line}`);
    make(...text);
    for (const node of this.#cluster.nodes) this.#cluster.take(node);
    const reported = this.#cluster.story ?? [describeStatus(this.#node(text[0]).raft.status())];
    return reported.filter((each) => !each.includes("   > commit"));
  }

  readonly #commands: Record<string, (...text: string[]) => void> = {
    log: (name, terms, term) => {
      this.#cluster.beginWith(this.#node(name), namesIn(terms).map(Number), Number(term));
    },
    campaign: (name) => this.#cluster.passTime(this.#node(name)),
    elect: (name) => {
      this.#cluster.passTime(this.#node(name));
      this.#settle();
    },
    propose: (name, count = "1") => {
      for (let left = Number(count); left > 0; left--) this.#cluster.propose(this.#node(name));
    },
    change: (name, voters, learners) => {
      this.#cluster.proposeMembership(this.#node(name), namesIn(voters), namesIn(learners));
    },
    transfer: (name, to) => this.#cluster.transfer(this.#node(name), to ?? null),
    read: (name, patient) => this.#cluster.read(this.#node(name), patient === "patient"),
    write: (name) => this.#cluster.writeDurably(this.#node(name)),
    deliver: (from, to, kind) => this.#mail(from, to, kind, (at) => this.#cluster.deliver(at)),
    lose: (from, to, kind) => this.#mail(from, to, kind, (at) => this.#cluster.lose(at)),
    hold: (from, to) =>
      this.#mail(from, to, "-", (at) => this.#held.push(...this.#cluster.mail.splice(at, 1))),
    release: () => this.#cluster.mail.push(...this.#held.splice(0)),
    cut: (names) => this.#cluster.cut(namesIn(names) as MemberId[]),
    heal: () => this.#cluster.cut([]),
    crash: (name, writes = "0") => this.#cluster.crash(this.#node(name), Number(writes)),
    restart: (name) => this.#cluster.restart(this.#node(name)),
    "lose-end": (name, last) => {
      this.#cluster.loseEnd(this.#node(name), Number(last));
    },
    copy: (name) => this.#cluster.copyDisk(this.#node(name)),
    "put-back": (name) => {
      this.#cluster.putBack(this.#node(name));
      this.#cluster.restart(this.#node(name));
    },
    full: (name) => this.#cluster.fill(this.#node(name), true),
    trim: (name, back = "0") => this.#cluster.trim(this.#node(name), Number(back)),
    unreachable: (name, peer) => {
      const event = { kind: "peer-unreachable", peer: peer as MemberId } as const;
      this.#cluster.step(this.#node(name), event);
    },
    pass: (name) => this.#cluster.passTime(this.#node(name)),
    sleep: (span) => this.#sleep(Number(span)),
    settle: () => this.#settle(),
    stable: () => {
      if (this.#cluster.settle(() => this.#cluster.hasConverged())) return;
      throw new Error(`it does not converge:\n${this.#cluster.describe()}`);
    },
    peers: (name) => {
      for (const each of this.#node(name).raft.status().peers) {
        const { peer, mode, matchIndex, nextIndex, isMending } = each;
        const recovering = isMending ? " recovering" : "";
        this.#cluster.story?.push(
          `${peer} ${mode} match ${matchIndex} next ${nextIndex}${recovering}`,
        );
      }
    },
    status: () => {
      for (const { raft, isUp } of this.#cluster.nodes) {
        const status = raft.status();
        this.#cluster.story?.push(isUp ? describeStatus(status) : `${status.self} is down`);
      }
    },
  };

  #node(name: string | undefined): ClusterNode {
    return this.#cluster.node(name ?? "");
  }

  /** The messages in flight between two nodes, in the order in which they were sent. */
  #mail(from = "-", to = "-", kind = "-", make: (at: number) => void): void {
    const { mail } = this.#cluster;
    const isMeant = (each: (typeof mail)[number]): boolean =>
      (from === "-" || each.from === from) &&
      (to === "-" || each.to === to) &&
      (kind === "-" || each.load.kind === kind);
    for (const each of mail.filter(isMeant)) make(this.#cluster.mail.indexOf(each));
  }

  #sleep(span: number): void {
    const cluster = this.#cluster;
    const until = (cluster.now + ms(span)) as Instant;
    cluster.now = until;
    for (const node of cluster.nodes) {
      if (node.isUp && node.raft.deadline <= until) cluster.step(node, { kind: "deadline" });
    }
  }

  #settle(): void {
    const cluster = this.#cluster;
    for (let turns = 0; turns < 1000; turns++) {
      for (const node of cluster.nodes) {
        cluster.take(node);
        if (node.isHung) storeHardState(cluster, node);
        else while (node.disk.pending.length > 0) cluster.writeDurably(node);
        cluster.take(node);
      }
      if (cluster.mail.length > 0) cluster.deliverAll();
      else if (cluster.nodes.every(({ disk, isHung }) => isHung || disk.pending.length === 0))
        return;
    }
    throw new Error(`it does not settle:\n${cluster.describe()}`);
  }
}
