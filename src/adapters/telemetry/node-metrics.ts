// Metrics that are read when Prometheus asks: the current state of the node, its log, its peers and
// its gossip. They have the same sources as `cairn status` and `cairn members`.

import { Counter, Gauge, type Registry } from "@prometheus-io/client";
import { kindOfLag } from "../../core/base/dead-letters.ts";
import { AGENT_PROBLEMS, type ClusterFinding, CONDITION_CODES } from "../../core/base/problems.ts";
import { nameOf } from "../../core/entries/cluster-members.ts";
import type { NodeHost } from "../../core/node/ports.ts";
import type { DiskStatus, NodeStatus } from "../../core/ports/client-requests.ts";
import { OverdueRetries } from "./overdue-retries.ts";

/** The state of gossip. */
export interface GossipMetrics {
  readonly members: readonly { readonly status: string }[];
  readonly healthScore: number;
  readonly rumors: number;
  readonly rumorsEvicted: number;
  readonly dropped: Readonly<Record<string, number>>;
}

export interface NodeSources {
  readonly host: Pick<
    NodeHost,
    "status" | "raft" | "log" | "mail" | "topicMetrics" | "limits" | "offload"
  >;
  /** Pending client requests, open connections, and response bytes that clients have not read. */
  readonly clients: () => {
    readonly inFlight: number;
    readonly connections: number;
    readonly unreadBytes: number;
  };
  /** Null without gossip. */
  readonly gossip: () => GossipMetrics | null;
  /** When this node's certificates expire, in milliseconds since 1970. `to` is server or peer. */
  readonly certificates: () => readonly { readonly to: string; readonly notAfterMs: number }[];
  /** The place of scheduled backups, and when the newest there began; 0 if none is known. */
  readonly backups?: { readonly to: string; readonly newestMs: () => number } | null;
  readonly findings?: () => readonly ClusterFinding[];
  /** Lines of the agent's log that were dropped. */
  readonly droppedLines: () => number;
  /** How the index is read: mmap or file. */
  readonly indexKind: string;
}

/** All values of a union. A missing one does not compile. */
const all = <Value extends string>(values: Readonly<Record<Value, true>>): readonly Value[] =>
  Object.keys(values) as Value[];

const STATES = all<NodeStatus["state"]>({
  opening: true,
  serving: true,
  poisoned: true,
  stopping: true,
  stopped: true,
  refused: true,
});
const ROLES = all<NonNullable<ReturnType<NodeHost["raft"]>>["role"]>({
  follower: true,
  "pre-candidate": true,
  candidate: true,
  leader: true,
});
const ROOMS = all<DiskStatus["room"]>({ plenty: true, scarce: true, congested: true, full: true });
const GOSSIP_STATUSES = ["alive", "leaving", "left", "failed"] as const;

export class NodeMetrics {
  readonly #sources: NodeSources;
  readonly #gauges = new Map<string, Gauge<string>>();
  readonly #counters = new Map<string, Counter<string>>();
  readonly #overdue = new OverdueRetries();

  constructor(registry: Registry, sources: NodeSources) {
    this.#sources = sources;
    for (const [name, [help, labelNames = []]] of Object.entries(GAUGES)) {
      this.#gauges.set(name, new Gauge({ name, help, labelNames, registers: [registry] }));
    }
    for (const [name, [help, labelNames = []]] of Object.entries(COUNTERS)) {
      this.#counters.set(name, new Counter({ name, help, labelNames, registers: [registry] }));
    }
  }

  /** Updates all metrics. */
  collect(): void {
    this.#collectNode();
    this.#collectRaft();
    this.#collectLog();
    this.#collectTopics();
    this.#collectLimits();
    this.#collectOffload();
    this.#collectClients();
    this.#collectGossip();
  }

  #collectNode(): void {
    const { state, leader, startOffset, endOffset, members, conditions } =
      this.#sources.host.status();
    for (const each of STATES)
      this.#set("cairn_node_state", each === state ? 1 : 0, { state: each });
    for (const condition of CONDITION_CODES)
      this.#set("cairn_node_condition", Number(conditions.includes(condition)), { condition });
    const found = new Set(this.#sources.findings?.().map(({ code }) => code));
    for (const [finding, { level }] of Object.entries(AGENT_PROBLEMS))
      this.#set("cairn_finding", Number(found.has(finding)), { finding, level });
    this.#set("cairn_node_knows_leader", leader === null ? 0 : 1);
    this.#set("cairn_log_start_offset", startOffset);
    this.#set("cairn_log_end_offset", endOffset);
    this.#set("cairn_members", members.length);
    for (const [mail, count] of Object.entries(this.#sources.host.mail())) {
      this.#set("cairn_mailbox_events", count, { mail });
    }
    this.#total("cairn_notices_dropped_total", this.#sources.droppedLines());
    for (const { to, notAfterMs } of this.#sources.certificates()) {
      this.#set("cairn_certificate_end_seconds", notAfterMs / 1000, { to });
    }
    const { backups } = this.#sources;
    if (backups)
      this.#set("cairn_backup_begin_seconds", backups.newestMs() / 1000, { to: backups.to });
  }

  #collectRaft(): void {
    const raft = this.#sources.host.raft();
    if (raft === null) return;
    for (const role of ROLES) this.#set("cairn_raft_role", role === raft.role ? 1 : 0, { role });
    this.#set("cairn_raft_term", raft.term);
    this.#set("cairn_raft_commit_index", raft.commitIndex);
    this.#set("cairn_raft_last_index", raft.lastIndex);
    this.#set("cairn_raft_durable_index", raft.durableIndex);
    this.#set("cairn_raft_mending", raft.isMending ? 1 : 0);
    this.#set("cairn_raft_holed", raft.isHoled ? 1 : 0);
    this.#total("cairn_raft_messages_dropped_total", raft.dropped);
    // A peer that is no longer a member is not shown.
    const lag = this.#gauges.get("cairn_raft_peer_lag_entries");
    lag?.reset();
    for (const { peer, matchIndex } of raft.peers) {
      lag?.set({ peer: nameOf(peer) }, Math.max(0, raft.lastIndex - matchIndex));
    }
  }

  #collectLog(): void {
    const log = this.#sources.host.log();
    this.#set("cairn_log_index", 1, { kind: this.#sources.indexKind });
    this.#set("cairn_log_segments", log.segments);
    this.#set("cairn_log_store_bytes", log.storeBytes);
    this.#set("cairn_log_pack_saved_bytes", log.archive.savedBytes);
    this.#set("cairn_log_cached_bytes", log.cachedBytes);
    this.#set("cairn_log_backlog_bytes", log.backlogBytes);
    const { disk } = this.#sources.host.status();
    for (const room of ROOMS) this.#set("cairn_log_room", room === disk.room ? 1 : 0, { room });
    this.#set("cairn_disk_size_bytes", disk.totalBytes);
    this.#set("cairn_disk_free_bytes", disk.freeBytes);
    this.#set("cairn_disk_spare_bytes", disk.spareBytes);
    this.#total("cairn_log_scrub_passes_total", log.scrub.passes);
    this.#total("cairn_log_scrub_bytes_total", log.scrub.bytes);
    this.#total("cairn_log_freed_bytes_total", log.freedBytes);
  }

  /** Only on the leader, so that a sum over all nodes counts nothing twice. */
  #collectTopics(): void {
    const [members, behind] = ["cairn_group_members", "cairn_group_behind_records"] as const;
    const [retries, letters] = [
      "cairn_group_waiting_retries",
      "cairn_dead_letters_waiting",
    ] as const;
    const offloaded = "cairn_topic_offloaded_bytes";
    const overdue = "cairn_group_overdue_retries";
    const stuck = "cairn_group_stuck_seconds";
    // Deleted topics and groups are not shown.
    for (const name of [
      "cairn_topic_records",
      offloaded,
      members,
      behind,
      retries,
      overdue,
      stuck,
      letters,
    ])
      this.#gauges.get(name)?.reset();
    const appended = this.#counters.get("cairn_topic_appended_records_total");
    appended?.reset();
    const [open, oldest] = ["cairn_transactions_open", "cairn_transaction_oldest_seconds"] as const;
    for (const name of ["cairn_groups_omitted", open, oldest] as const) this.#set(name, 0);
    const role = this.#sources.host.raft()?.role;
    if (role === undefined) return;
    const [metrics, nowMs] = [this.#sources.host.topicMetrics(), performance.now()];
    // Followers sample too, so that a new leader knows which retries are old.
    this.#overdue.sample(metrics.retries, nowMs);
    if (role !== "leader") return;
    const { topics, groups, groupsOmitted, transactions } = metrics;
    for (const each of metrics.retries)
      this.#set(overdue, this.#overdue.count(each, nowMs), {
        group: each.group,
        topic: each.topic,
      });
    this.#set("cairn_groups_omitted", groupsOmitted);
    this.#set(open, transactions.count);
    this.#set(oldest, Math.max(0, Date.now() - transactions.oldestMs) / 1000);
    for (const topic of topics) {
      this.#set("cairn_topic_records", topic.records, { topic: topic.name });
      if (topic.offloadedBytes > 0)
        this.#set(offloaded, topic.offloadedBytes, { topic: topic.name });
      appended?.inc({ topic: topic.name }, topic.appended);
    }
    for (const group of groups) {
      this.#set(members, group.members, { group: group.name });
      if (group.stall?.isStuck) {
        // A worker's error may quote a record, so it is no label.
        const { topic, reason, sinceMs } = group.stall;
        const seconds = Math.max(0, Date.now() - sinceMs) / 1000;
        this.#set(stuck, seconds, { group: group.name, topic, reason });
      }
      for (const [topic, count] of group.behind) {
        const kind = kindOfLag(group.name, topic);
        if (kind === "dead-letters") this.#set(letters, count, { topic });
        else this.#set(kind === "retries" ? retries : behind, count, { group: group.name, topic });
      }
    }
  }

  #collectLimits(): void {
    for (const { name: limit, size, inUse, max } of this.#sources.host.limits()) {
      this.#set("cairn_limit_size", size, { limit });
      this.#set("cairn_limit_in_use", inUse, { limit });
      this.#set("cairn_limit_max", max, { limit });
    }
  }

  #collectOffload(): void {
    const offload = this.#sources.host.offload();
    if (offload === null) return;
    for (const state of ["offloaded", "waiting", "expired", "borrowed"] as const)
      this.#set("cairn_offload_bytes", offload[`${state}Bytes`], { state });
    this.#set("cairn_offload_bytes", offload.cacheBytes, { state: "cached" });
    this.#set("cairn_offload_held", Number(offload.problem !== ""));
    this.#set("cairn_offload_store_wrong", Number(offload.storeFault !== null));
    this.#set("cairn_offload_refusing", Number(offload.isRefusing));
  }

  #collectClients(): void {
    const { inFlight, connections, unreadBytes } = this.#sources.clients();
    this.#set("cairn_client_requests_in_flight", inFlight);
    this.#set("cairn_client_connections", connections);
    this.#set("cairn_client_unread_bytes", unreadBytes);
  }

  #collectGossip(): void {
    const gossip = this.#sources.gossip();
    if (gossip === null) return;
    for (const status of GOSSIP_STATUSES) {
      const count = gossip.members.filter((member) => member.status === status).length;
      this.#set("cairn_gossip_members", count, { status });
    }
    this.#set("cairn_gossip_health_score", gossip.healthScore);
    this.#set("cairn_gossip_rumors", gossip.rumors);
    this.#total("cairn_gossip_rumors_evicted_total", gossip.rumorsEvicted);
    const dropped = this.#counters.get("cairn_gossip_dropped_total");
    dropped?.reset();
    for (const [reason, count] of Object.entries(gossip.dropped)) dropped?.inc({ reason }, count);
  }

  #set(name: keyof typeof GAUGES, value: number, labels: Record<string, string> = {}): void {
    this.#gauges.get(name)?.set(labels, value);
  }

  /** For a total that is counted elsewhere, from the start of the process. */
  #total(name: keyof typeof COUNTERS, value: number): void {
    const counter = this.#counters.get(name);
    counter?.reset();
    counter?.inc(value);
  }
}

type Described = readonly [help: string, labelNames?: string[]];

const GAUGES = {
  cairn_node_state: ["1 for the node's state, 0 for the others.", ["state"]],
  cairn_node_condition: ["1 while the member has this condition", ["condition"]],
  cairn_finding: ["1 while the member has this finding of cairn doctor", ["finding", "level"]],
  cairn_node_knows_leader: ["1 while the node knows a leader."],
  cairn_members: ["Members of the cluster, as this node knows them."],
  cairn_mailbox_events: ["Events that wait for the node's next turn, by class.", ["mail"]],
  cairn_certificate_end_seconds: ["When a certificate ends, in seconds since 1970.", ["to"]],
  cairn_backup_begin_seconds: [
    "When the newest scheduled backup began, in seconds since 1970; 0 while none is known.",
    ["to"],
  ],
  cairn_raft_role: ["1 for the node's Raft role, 0 for the others.", ["role"]],
  cairn_raft_term: ["The current term."],
  cairn_raft_commit_index: ["Index of the last entry that this node knows to be committed."],
  cairn_raft_last_index: ["Index of the last entry in this node's log."],
  cairn_raft_durable_index: ["Index of the last entry that this node has synced."],
  cairn_raft_holed: [
    "1 while the node fetches corrupt entries from other members; it does not lead then.",
  ],
  cairn_raft_mending: [
    "1 while the node fetches lost entries from other members; it does not vote then.",
  ],
  cairn_raft_peer_lag_entries: ["Entries that a member lacks; on the leader only.", ["peer"]],
  cairn_log_start_offset: ["Offset of the first record."],
  cairn_log_end_offset: ["Offset after the last committed record."],
  cairn_log_index: ["Always 1; how the index is read: mmap or file.", ["kind"]],
  cairn_log_segments: ["Number of segments."],
  cairn_log_store_bytes: ["Bytes that all entries of the log take on the disk."],
  cairn_log_pack_saved_bytes: ["Bytes by which packs are smaller than the entries in them."],
  cairn_log_cached_bytes: ["Bytes of entries that are cached in memory."],
  cairn_log_backlog_bytes: ["Bytes of entries that wait for the disk."],
  cairn_log_room: ["1 for the room on the disk: plenty, scarce, congested or full.", ["room"]],
  cairn_disk_size_bytes: ["Size of the data directory's file system; 0 if it is not known."],
  cairn_disk_free_bytes: ["Free space on that file system."],
  cairn_disk_spare_bytes: ["Free space that records may take; at 0 they are refused."],
  cairn_topic_records: [
    "Records of a topic; on the leader only, and not with more than 1000 topics.",
    ["topic"],
  ],
  cairn_topic_offloaded_bytes: [
    "Size of a topic's objects; shown as cairn_topic_records is.",
    ["topic"],
  ],
  cairn_offload_bytes: [
    "Bytes that are offloaded, waiting for their upload (on the leader), expired, borrowed or cached. The local ones are cairn_log_store_bytes.",
    ["state"],
  ],
  cairn_offload_held: [
    "1 while uploads, copies, deletions or reads do not proceed; cairn status says why.",
  ],
  cairn_offload_store_wrong: [
    "1 while this member lacks a store, the newest offloaded objects, or a key that objects need.",
  ],
  cairn_offload_refusing: [
    "1 while the leader refuses appends because too much waits for its upload.",
  ],
  cairn_groups_omitted: ["Consumer groups beyond the limit of 4,000 series or 50,000 partitions."],
  cairn_group_members: ["Members of a consumer group; on the leader only.", ["group"]],
  cairn_group_behind_records: [
    "Records of a topic that a consumer group has not processed; on the leader only.",
    ["group", "topic"],
  ],
  cairn_group_stuck_seconds: [
    "How long a stuck group has made no progress, as cairn groups shows it; on the leader only.",
    ["group", "topic", "reason"],
  ],
  cairn_group_waiting_retries: [
    "Offsets in a retry topic that a group has not passed, up to two for each retry; on the leader only.",
    ["group", "topic"],
  ],
  cairn_group_overdue_retries: [
    "Those of them that have waited for longer than their delay. The group is empty if it was deleted.",
    ["group", "topic"],
  ],
  cairn_dead_letters_waiting: [
    "Dead letters that were neither replayed nor discarded; on the leader only.",
    ["topic"],
  ],
  cairn_transactions_open: ["Open transactions; 0 on followers."],
  cairn_transaction_oldest_seconds: [
    "Age of the oldest open transaction, which holds back readers; 0 on followers.",
  ],
  cairn_limit_size: ["How much of a limit of the cluster's state is taken.", ["limit"]],
  cairn_limit_in_use: ["The part of that which cannot go to make room.", ["limit"]],
  cairn_limit_max: ["The limit. Newcomers are refused when the part in use reaches it.", ["limit"]],
  cairn_client_requests_in_flight: ["Client requests without an answer."],
  cairn_client_connections: ["Client connections."],
  cairn_client_unread_bytes: ["Memory of answers that clients have not read yet (response-bytes)."],
  cairn_gossip_members: ["Members that gossip knows, by status.", ["status"]],
  cairn_gossip_health_score: [
    "Health of this member by its own probes: 0 is healthy, 7 is the worst.",
  ],
  cairn_gossip_rumors: ["Rumors that this member still spreads."],
} satisfies Record<string, Described>;

const COUNTERS = {
  cairn_notices_dropped_total: ["Log lines that were lost because nobody read them in time."],
  cairn_raft_messages_dropped_total: ["Invalid messages from members."],
  cairn_log_scrub_passes_total: ["Times that scrubbing has read all finished segments."],
  cairn_log_scrub_bytes_total: ["Bytes that scrubbing has read."],
  cairn_log_freed_bytes_total: [
    "Bytes that were freed in segments that also have records that stay.",
  ],
  cairn_topic_appended_records_total: [
    "Records appended to a topic since it was created; shown as cairn_topic_records is.",
    ["topic"],
  ],
  cairn_gossip_rumors_evicted_total: ["Rumors that were dropped early to make room for others."],
  cairn_gossip_dropped_total: ["Ignored packets and streams, by reason.", ["reason"]],
} satisfies Record<string, Described>;
