// The properties that checkers verify, each with a name and a sentence.

import type { NodeId } from "../../src/core/base/ids.ts";

/** Numbers in brackets are sections of the Raft paper. */
export const PROPERTIES = {
  // Checked after every event, with knowledge of all nodes and disks.
  "election-safety": "A term has at most one leader [5.2].",
  "elected-by-quorum": "A leader holds the votes of a quorum, each on its voter's disk [5.2].",
  "one-vote-a-term": "A node votes at most once in a term, restarts included [5.2].",
  "vote-restriction": "A vote goes only to a log at least as up to date as the voter's [5.4.1].",
  "leader-sends": "Only the leader of a term sends entries and snapshots of that term [5.3].",
  "leader-append-only": "A leader never overwrites or removes an entry of its own log [5.3].",
  "log-matching": "One entry for each index and term, and one history before it [5.3].",
  "leader-completeness": "A new leader has every entry that was committed in earlier terms [5.4].",
  "commit-own-term": "A leader commits by counting only entries of its own term [5.4.2].",
  "commit-durable-quorum": "A committed entry is durable on a quorum.",
  "committed-immutable": "A committed entry is never overwritten or removed.",
  "state-machine-safety": "All nodes hold the same entry at a committed index [5.4.3].",
  "commit-monotonic": "A running node's commitIndex never goes back.",
  "hard-state-monotonic": "Term and vote never go back, restarts included.",
  "truncation-final": "Entries that a completed truncation removed do not come back.",
  "recovered-log": "A restarted node has every entry that was durable on its disk.",
  "copy-starts": "A log opens, with all that was durable, on what a crash at any moment leaves.",
  "loss-real": "A node only gives up durable entries that its disk has lost.",
  "mender-silent":
    "A node that has lost entries neither votes nor stands, and its replies report the loss.",
  "mended-whole":
    "A node that reports its log as recovered has all lost and all committed entries.",
  "copy-waits":
    "Without a leader, a copy counts again only when all voters have answered in its new term.",
  "reports-heeded": "A node gives no vote to a log that is behind what a peer has reported.",
  "loss-reported": "A node that starts without records that clients may read reports it.",
  "majority-loss-reported":
    "If a majority of the voters lost its disks, every remaining node reports it.",
  "gone-with-majority":
    "Acknowledged records are gone only if a majority of the voters lost its disks.",
  "damage-real": "A node finds damage only on a damaged disk, and reads end before known damage.",
  "repair-when-safe":
    "A node starts on a log in which only records are damaged, because peers have them.",
  "logs-compared": "Members compare their logs, and one that differs from a majority stops.",
  "scrub-goes-on": "A recovered node goes on reading its sealed segments.",
  "no-leftovers": "A node removes unfinished files, and caches of stores that are gone.",
  "room-to-work": "Records stop before they fill the disks, and every other entry still passes.",
  "room-made": "A member with little or no room for records soon frees the space of removed ones.",
  "space-freed": "Every node frees the space of trimmed and deleted records of topics.",
  "second-checkpoint": "A sole voter whose log is trimmed has a checkpoint to spare.",
  "aborts-forgotten": "The state keeps only a few aborted ranges. Abort lists have the others.",
  "compaction-done": "A node that reports entries as compacted keeps no replaced record in them.",
  "snapshot-written": "A node writes a snapshot in order, and reports only what it has written.",
  "retention-applied": "Retention keeps the log near its limits of size and age.",
  "retention-in-time": "Retention by age removes no record that is younger than its limit.",
  "topic-retention-keeps": "Retention removes no record that the limits of its topic keep.",
  "topic-retention-applied": "Retention removes the records that exceed the limits of a topic.",
  "object-true":
    "A listed object is in the store, has the committed frames, and was read by a second member.",
  "object-stays": "An object is deleted only when it has been dead for the grace.",
  "backup-keeps-objects":
    "The objects of a backup by hand stay, unless an operator has said for how long.",
  "object-encrypted":
    "A cluster that encrypts uploads no record in the clear, and lists only objects with its key.",
  "object-blamed": "A read fails for a damaged object only if it needs one, and names it.",
  "offload-done": "Due records leave the disks, and objects that nobody needs leave the store.",
  "membership-in-force": "A node uses the last membership in its log, committed or not [6].",
  "one-change": "Members change one step at a time, after the leader's first commit [6].",
  "membership-kept": "A change of members changes nothing else than what operators asked for.",
  "change-true":
    "A change of members is done only when it is committed, and refused for a true reason.",
  "votes-kept": "A member only loses its vote if an operator asks for that.",
  "majorities-overlap": "The majorities of two memberships in a row overlap [6].",
  "leader-votes": "Only a voter, or a node that was asked for its vote, becomes leader [6].",
  "transfer-true":
    "A transfer of leadership to a named node is complete only when that node leads.",
  "trim-agreed":
    "Only entries that a committed trim covers are removed, and each trim has a reason.",
  "records-held": "After healing every member has all records that no committed entry trims.",
  "revocation-holds": "Ten seconds after a right was revoked, no member honours it.",
  "settings-agreed": "A configured value becomes a setting if all voters have it, and only then.",
  "level-agreed": "A new format needs every member, and older releases refuse its directory.",
  "rests-delay-only": "Retention, compaction and expiry also happen on a cluster that often rests.",
  "trim-applied": "A node removes the files of trimmed records.",
  "trim-covered": "A durable checkpoint replaces entries that were removed from a disk.",
  "checkpoint-committed": "A checkpoint has the state after a committed entry.",
  "snapshot-forward": "A snapshot replaces only a log that does not have its last entry.",
  "state-agrees": "Nodes that have applied the same entries have the same state.",
  "solo-run": "A part of a node keeps its promises when it runs alone, with drawn inputs.",
  "damage-repaired": "A member repairs the damage that it has found, if a peer's disk is intact.",
  "packs-repaired": "An archived record that is intact on any member is repaired on all.",
  "work-ends": "Work in a node ends when there is nothing left to wait for.",
  "machine-fed": "A user's state machine gets every committed record, once and in order.",
  "trimmed-read": "Reads return all records from the start of the log on, and none before it.",
  "partition-owned":
    "Records are appended to the partition that a client named, of a topic that exists.",
  "partition-offsets": "The offsets of a partition begin at 0 and have no gaps.",
  "partition-read": "A read of a partition returns its own records, and none of a deleted topic.",
  "group-owners": "In a generation of a consumer group, each partition has at most one owner.",
  "group-fenced": "Only the owner of a partition in the group's last generation commits offsets.",
  "group-told": "Members and readers only learn what is committed about a consumer group.",
  "group-member-stays": "A member stays in its group as it joined, until it leaves or times out.",
  "group-overlaps": "A consumer is told that it has lost a partition before another one gets it.",
  "group-repeats": "Work that a consumer has finished is not repeated after a clean handover.",
  "handled-in-order":
    "A worker begins a record only after the earlier ones of its partition or key are finished.",
  "retried-when-due": "A retry waits for its delay, and the handler sees the original record.",
  "record-ends": "A worker commits a record only when it is done or a dead letter, and not twice.",
  "outage-spares":
    "An outage of a worker's database sets only ten records aside, and one for each doubling pause.",
  "named-outage-spares":
    "A record whose error names an outage becomes no dead letter, whatever else succeeds.",
  "gate-holds": "A worker begins no call while it is paused, or above its rate limit.",
  "table-true": "A table shows committed values, none older than what it has waited for.",
  "table-tells": "A table tells its listeners of every change.",
  "mirror-order": "A mirror's copy has only committed records, each once and in their order.",
  "mirror-whole": "A mirror copies each record, or each key's latest one, or says that it has not.",
  "mirror-stop": "A mirror stops a topic only for a cause, and copies it again after the remedy.",
  "replayed-once": "A replay appends each dead letter once.",
  "call-ends": "An append of the client library ends by its deadline.",
  "group-skips": "A consumer group processes all records of a partition, in their order.",
  "compaction-keeps":
    "Compaction removes only records that a later one with the same key replaces.",
  "key-stays-deleted": "A reader that gets no deletion of a key gets no older record of it.",
  "request-answered":
    "A running node answers each request in time, also when it stops, fails or no longer leads.",
  "answered-once": "A request gets one answer, of the kind that it asks for.",
  "refusal-final": "An append that is in the log is not refused if it is committed later.",
  "stop-keeps-commits": "A node that stops cleanly records which of its entries are committed.",
  "checkpoint-newest": "A running node keeps its newest checkpoint.",
  "refusal-true": "A refusal names a true condition of the node, or a reason that is committed.",
  "symptom-caused":
    "A node warns, blames itself, answers late or replaces a leader only after a fault that can cause that.",
  "refusal-due": "A request that breaks a limit or a condition is refused.",
  "topic-whole": "A restored topic is absent for clients, or has all records of one run for good.",
  "response-true": "A response of Kafka's protocol was true at some moment since its request.",
  "full-refuses": "A leader takes no records while it knows that no majority has room for them.",
  "reader-hears": "A node returns new records to waiting readers as soon as it has them.",
  "follower-current": "A follower serves Kafka's consumers only if it is at most 2 seconds behind.",
  "log-time-monotonic": "Log time only goes back with an entry that sets it back.",
  "clock-outvoted": "The clock of one member does not put log time ahead.",
  "log-time-true": "An entry gets a time that some clock has shown.",
  "log-time-right": "Log time does not stay far ahead once most clocks are right.",
  "peers-make-sense": "No node receives a message that a correct peer would not send.",
  "wire-faithful": "A message that is decoded and encoded again has the same bytes.",
  "read-confirmed":
    "A linearizable read is answered only after a quorum has replied to a later heartbeat.",
  "promise-vote": "A node sends a vote only after the vote is durable.",
  "promise-candidacy": "A candidate asks for votes only after its own vote is durable.",
  "promise-append": "A node confirms entries only after they are durable.",
  "poison-silent":
    "A node whose disk refused a change sends no Raft message and confirms no appends.",
  "promise-answer": "Clients only learn what is committed on a quorum of disks.",
  // For plans in which operators may create a second cluster by mistake.
  "foundings-apart": "No entry, vote or member passes from one cluster's log to another.",
  "offset-given-once": "A restored cluster gives no offset of a named partition a second time.",
  "restore-keeps-groups": "Groups keep their offsets in a restore.",
  "unmounted-refused": "A node whose disk is not mounted begins no new log.",
  "session-one-founding": "All answers that a client relies on come from the same log.",
  // Checked at the end, by the calls of the clients. Some names are those of Jepsen's checker for
  // Kafka.
  "lost-write": "An acknowledged append is in the log, at the offset that was acknowledged.",
  "inconsistent-offsets": "All readers see the same record at an offset, at any time.",
  duplicate: "An append is in the log at most once.",
  "key-stored-once":
    "Within its window, one request is stored for an idempotency key, and only once.",
  "key-answer":
    "An append with an idempotency key gets the place of its own records, and a repeat the same.",
  "living-stay": "A producer, a transactional id or a group is forgotten only when it may be.",
  "aborted-append": "An append that was refused is not in the log.",
  phantom: "Every record in the log was appended by a client.",
  "torn-batch": "The records of one append are together in the log, in their order.",
  "aborted-read":
    "Reads return only records that are in the log, and none of an aborted transaction.",
  "lost-transaction": "Readers get the records of a transaction whose commit was acknowledged.",
  "torn-transaction": "All readers get all records of a transaction, or none.",
  "producer-fenced": "A producer neither appends nor commits once another one has its id.",
  "exactly-once": "A record that a group consumes in transactions is the input of exactly one.",
  "transaction-stays": "A leader aborts a transaction only after its timeout.",
  "transaction-ends": "After healing, no transaction stays open far beyond its timeout.",
  "precommitted-read": "Reads return only committed records.",
  "poll-skip": "A reader sees every offset from its start on, without a gap.",
  "nonmonotonic-poll":
    "A reader sees no offset twice, and the end of a node's log never goes back.",
  "nonmonotonic-send": "A producer's appends are in the log in the order of their sequences.",
  "sequence-gap": "The log contains all earlier sequences of a producer.",
  "stale-read": "A linearizable read sees every record that was acknowledged before it began.",
  "read-by-time": "A read by time skips no batch of that time or later.",
  "read-last": "A read of the last n records begins where n records are left, or earlier.",
  "restore-to-a-time":
    "A restore to a time shows only what was committed then, and reports every record that it lacks.",
  "removal-can-be-undone":
    "With scheduled backups, the next one brings back all records that were removed by hand.",
  "backup-whole":
    "A backup contains the committed log, with every record acknowledged before it began.",
  "cursor-lost": "An acknowledged commit of a cursor is in the log, at the acknowledged index.",
  "cursor-moved": "A cursor moves only if a client asks, and from where its guard expects it.",
  "cursor-read": "A read of a cursor returns a committed position, as fresh as required.",
  "fence-holds": "While a fencing token is set, appends with another token are refused.",
  "epoch-monotonic": "The epochs of a producer never go back in the log.",
  linearizability: "An operation that ended before another one began comes first in the log.",
  // For plans with gossip and discovery.
  "founded-once": "One node bootstraps the cluster, with the expected number of voters.",
  "gossip-quiet-when-idle":
    "An idle member sends the same number of datagrams in a cluster of any size.",
  "incarnation-owned": "Only a member itself raises its incarnation.",
  "cleanup-due":
    "Discovery removes only a member that has no link, and has failed for long enough.",
  "cleanup-done": "Discovery removes a member that has failed for good, if three voters remain.",
  "removal-holds": "A member that an operator removed is not added by discovery until it restarts.",
  // Checked by sim/world.ts.
  "keeps-running": "A node neither throws nor stops by itself, unless its disk explains it.",
  "run-ends": "No code loops for ever, and every run ends.",
  "records-unaltered": "Reads return the bytes that a client appended.",
  "recovers-after-healing":
    "After healing, the cluster elects a leader, clients finish their work, and all logs agree.",
  "crash-known-to-all":
    "After healing, all running members know in time which members have crashed.",
  "gossip-agrees-after-healing": "After healing, all running members know each other as alive.",
  "led-when-healed": "A healed cluster recovers without needless elections.",
  "changes-after-healing": "A recovered cluster changes its members and its leader on request.",
  "latest-after-healing":
    "Every member of a recovered cluster answers a linearizable read in time.",
  "readable-after-healing":
    "After healing, clients can read the whole log on every node that is left.",
  "stable-when-healed": "The term of a recovered cluster does not change while no client uses it.",
  "sleeps-when-idle": "A node takes no turns in which it has nothing to do.",
  "quiet-when-idle": "Nodes of an idle cluster do no more than heartbeats need.",
  // Limits of memory.
  bounded: "A node respects its limits on waiting events, cached bytes and uncommitted appends.",
  "memory-freed": "A node that has nothing left to send holds no memory for responses.",
  divergence: "After healing, all logs are equal.",
} as const;

export type Property = keyof typeof PROPERTIES;

/** The sentence of a property; null for one that a user's observer has reported. */
export function ruleOf(property: string): string | null {
  if (!Object.hasOwn(PROPERTIES, property)) return null;
  return PROPERTIES[property as Property].replace(/\[([\d.]+)\]/, "(Raft paper, section $1)");
}

/** A violation without its time, which the run adds. */
export interface CheckFinding {
  readonly property: Property;
  /** Two facts with names and numbers that cannot both be true. */
  readonly facts: readonly [string, string];
  /** The node that violated the property, if there is one. */
  readonly node: NodeId | null;
}

/** Called with each violation. Only the first one of a run counts. */
export type ReportViolation = (finding: CheckFinding) => void;

export function violated(
  property: Property,
  first: string,
  second: string,
  node: NodeId | null = null,
): CheckFinding {
  return { property, facts: [first, second], node };
}

/** The first result that is not null. */
export function firstOf<Item, Found>(
  items: Iterable<Item>,
  find: (item: Item) => Found | null,
): Found | null {
  for (const item of items) {
    const found = find(item);
    if (found !== null) return found;
  }
  return null;
}
