// The events of a plan that come from the host of a Raft: full disks, corrupt entries, readers that
// leave, bursts of requests, leaders that are cut off, and calm periods with progress.

import type { Instant } from "../../../src/core/base/ids.ts";
import { pointAfter } from "../../../src/core/entries/entry.ts";
import type { ClusterNode, RaftCluster } from "./cluster.ts";
import { ms } from "./samples.ts";

const KINDS = 20;

/** The low part of `choice` is the kind of event, the high part is its subject. */
export function hostMove(cluster: RaftCluster, choice: number): void {
  const { nodes } = cluster;
  const kind = choice % KINDS;
  const pick = Math.floor(choice / KINDS);
  const node = nodes[pick % nodes.length] as ClusterNode;
  const detail = Math.floor(pick / nodes.length);
  const leader = cluster.leader() ?? node;
  if (kind === 0) cluster.fill(node, true);
  else if (kind === 1) cluster.step(node, { kind: "corrupt-entries", hasSome: true });
  else if (kind <= 4) endHostFaults(cluster);
  else if (kind === 5) cluster.step(node, { kind: "readers", hasSome: detail % 2 !== 0 });
  else if (kind === 6) storeHardState(cluster, node);
  else if (kind === 7) for (let left = detail % 8; left > 0; left--) cluster.propose(leader, 200);
  else if (kind === 8) for (let left = detail % 5; left > 0; left--) cluster.read(node, true);
  else if (kind === 9) cluster.trim(detail % 2 ? leader : node, detail % 3);
  else if (kind === 10) cluster.transfer(leader, detail % 4 ? node.name : null);
  else if (kind === 11) passLittleTime(cluster, leader, detail % 60);
  else if (kind === 12) cluster.checkpoint(node);
  else if (kind === 13) refill(cluster, node, detail);
  else if (kind <= 15) isolate(cluster, leader, node, detail);
  else if (kind === 16) readInTurns(cluster, node, detail % 6);
  else stayCalm(cluster, detail % 12);
}

/** All disks have room again, and no entry is corrupt. */
export function endHostFaults(cluster: RaftCluster): void {
  for (const node of cluster.nodes) {
    cluster.thaw(node);
    cluster.fill(node, false);
    if (node.raft.status().isHoled) cluster.step(node, { kind: "corrupt-entries", hasSome: false });
  }
}

/** Terms and votes become durable before the entries that wait with them, as on a full disk. */
export function storeHardState(cluster: RaftCluster, node: ClusterNode): void {
  const { disk } = node;
  const last = disk.pending.at(-1);
  if (last === undefined) return;
  const { writeId } = last;
  const waiting = disk.pending;
  for (const { hardState } of waiting) {
    disk.pending = [{ writeId, hardState, truncateFrom: null, entries: [] }];
    cluster.writeDurably(node, false);
  }
  disk.pending = waiting.map((write) => ({ ...write, hardState: null }));
  cluster.step(node, { kind: "hard-state-persisted", writeId });
}

/** Events also happen between deadlines, and a deadline event may come early. */
function passLittleTime(cluster: RaftCluster, leader: ClusterNode, spanMs: number): void {
  cluster.now = (cluster.now + ms(spanMs)) as Instant;
  cluster.step(leader, { kind: spanMs % 2 ? "beat" : "deadline" });
}

/** The host fetches some of the entries before the start of its log again. */
function refill(cluster: RaftCluster, node: ClusterNode, detail: number): void {
  cluster.take(node);
  const { disk, cached } = node;
  const { index } = cached.start;
  if (!node.isUp || index < 2 || disk.log.start.index !== index) return;
  const earlier = cluster.committed.slice(0, 1 + (detail % (index - 1)));
  const last = earlier.at(-1);
  if (last === undefined) return;
  for (const log of [disk.log, cached]) {
    log.entries.unshift(...cluster.committed.slice(last.index, index));
    log.start = pointAfter(last);
    for (const { control } of earlier) {
      if (control?.kind === "membership") log.membership = control.membership;
    }
  }
  const { termRuns } = cached.restored(index);
  cluster.step(node, { kind: "refilled", base: cached.start, termRuns });
}

/** A leader is cut off and appends entries that the others will probably replace. */
function isolate(
  cluster: RaftCluster,
  leader: ClusterNode,
  other: ClusterNode,
  detail: number,
): void {
  cluster.cut([]);
  stayCalm(cluster, 4);
  cluster.cut([leader.name]);
  const { voters, learners } = leader.raft.status().membership;
  // Only clusters that began with a membership entry change their members.
  const mayChange = cluster.committed[0]?.kind === "membership" && !voters.includes(other.name);
  if (mayChange) {
    const others = learners.filter((name) => name !== other.name);
    const wanted = others.length < learners.length ? others : [...others, other.name];
    cluster.proposeMembership(leader, voters, wanted);
  }
  for (let left = detail % 4; left > 0; left--) cluster.propose(leader);
  stayCalm(cluster, Math.floor(detail / 4) % 32);
  cluster.cut([]);
}

/** Reads arrive while the confirmation of earlier ones is under way, or lost. */
function readInTurns(cluster: RaftCluster, node: ClusterNode, turns: number): void {
  for (let left = turns; left > 0; left--) {
    cluster.read(node, true);
    if (left === 3) cluster.lose(cluster.mail.length - 1);
    stayCalm(cluster, 1);
  }
}

/** No new fault begins for some turns. */
export function stayCalm(cluster: RaftCluster, turns: number): void {
  for (let left = turns; left > 0; left--) {
    for (const node of cluster.nodes) {
      cluster.take(node);
      cluster.writeDurably(node);
      cluster.take(node);
    }
    if (cluster.mail.length > 0) cluster.deliverAll();
    else cluster.passTime(cluster.nextInTime());
  }
}
