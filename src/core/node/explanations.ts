// What a node tells its operator about damage, refusals and disputes, each with its remedy.

import { unreachable } from "../base/assert.ts";
import type { Damage, Fault } from "../base/faults.ts";
import type { NodeId } from "../base/ids.ts";
import type { SegmentDigest } from "../entries/entry.ts";
import type { Identity, OpenRefusal } from "../log/protocol.ts";
import type { Stopped, StopReason } from "./protocol.ts";

/** An empty node has no vote, so it gets nothing from members that need its vote. */
const KEEP_DIRECTORY =
  "keep this directory, and start the node with an empty one if the other members have a " +
  "majority without it: it gets the log from them; otherwise use `cairn recover DIR`, " +
  "with --in-place if it is the only node";

/**
 * A start repairs most damage that a running node or a tool finds. And a start that is refused may
 * have met one wrong read.
 */
const START_AGAIN =
  "start the node again: it repairs most damage with the help of the other members; " +
  `if two starts in a row are refused, ${KEEP_DIRECTORY}`;

/** For those who do not know whether the node has peers, or know that it has none. */
export function withoutStartAgain(why: string): string {
  return why.replace(`; ${START_AGAIN}`, "");
}

const REMEDIES = { replace: KEEP_DIRECTORY, upgrade: "run the newer build" } as const;

export function stopReasonOf(refusal: OpenRefusal): StopReason {
  if (refusal.kind === "disk-failed") return "disk-failed";
  if (refusal.kind === "another-directory") return "wrong-directory";
  if (refusal.kind === "newer-format" || refusal.remedy === "upgrade") return "unknown-format";
  return refusal.remedy === "replace" ? "log-differs" : "log-damaged";
}

/** One line that says what is wrong with a data directory and what to do. */
export function describeRefusal(refusal: OpenRefusal): string {
  switch (refusal.kind) {
    case "another-directory": {
      const { found, expected } = refusal;
      const whose = `${describeIdentity(found)}, not to ${describeIdentity(expected)}`;
      const isRenamed = found.nodeName !== expected.nodeName;
      const cure = isRenamed
        ? `set node-name to ${found.nodeName} if the machine has a new name`
        : "correct cluster-id";
      return `the data directory belongs to ${whose}: ${cure}, or give this node its own directory`;
    }
    case "newer-format": {
      const { found, known } = refusal;
      const formats = `format ${found}, and this build knows up to ${known}`;
      return `the data directory has ${formats}: run the newer build`;
    }
    case "damaged": {
      const { file, position, what } = refusal.damage;
      const where = `${file} at byte ${position}`;
      const remedy = refusal.remedy === undefined ? START_AGAIN : REMEDIES[refusal.remedy];
      return `the log is damaged in ${where}: ${what}; ${remedy}`;
    }
    case "disk-failed":
      return `the log could not be opened: ${messageOf(refusal.fault)}`;
    default:
      return unreachable(refusal);
  }
}

export function messageOf(fault: Fault): string {
  if (fault.code === "disk-full") return "no space is left (disk-full); free some, or add space";
  return fault.code === "disk-failed" ? fault.message : JSON.stringify(fault);
}

/** The end of the log is damaged, and peers can send it again. */
export function describeLoss({ file, position, what, index }: Damage): string {
  const where = `${file} at byte ${position}`;
  return `the log is damaged in ${where}: ${what}; the entries from ${index} on are fetched from the other members`;
}

/** The first files of the log are damaged or missing, and peers can send their entries again. */
export function describeMissing({ file, what }: Damage): string {
  return `${file}: ${what}; what is lost is fetched from the other members`;
}

/** The node runs, but neither votes nor acknowledges. */
export const RECOVERING =
  "the log has lost entries that were acknowledged: until the " +
  "other members have sent them again, this node does not vote; keep the others up";

/** Two members have different entries, and no majority has decided yet which are right. */
export function describeDispute({ firstIndex, lastIndex }: SegmentDigest): string {
  return (
    `entries ${firstIndex} to ${lastIndex} differ between the members, and it is not known yet which ` +
    "are right: start all voters, so that a majority can decide"
  );
}

/** This node has its log, but a majority of the voters has lost theirs. */
export function describeLostMajority(lost: readonly NodeId[]): string {
  return (
    `${lost.join(", ")} answer with empty or other data directories, and without them there is no ` +
    "majority: bring their directories back, or make a new cluster of what is left with `cairn recover`"
  );
}

/** The node votes and acknowledges, but does not lead. */
export const CORRUPT_ENTRIES =
  "some entries are corrupt on this disk: until the other members have sent them again, this node " +
  "serves all others and does not lead";

/** The problem of a log whose oldest files are lost. */
export const LACKS_START =
  "files at the start of the log are lost: until the other members have sent their entries again, " +
  "this node serves later records only and does not lead. If no member has them, put the files " +
  "back, or use `cairn recover`";

export function failedDisk(fault: Fault): Stopped {
  const reason = fault.code === "damaged" ? "log-damaged" : "disk-failed";
  return { kind: "failed", reason, why: `the disk failed: ${messageOf(fault)}` };
}

function describeIdentity(identity: Identity): string {
  return `node ${identity.nodeName} of cluster ${identity.clusterId}`;
}

/** Why a node with a user's state machine cannot continue. */
export const MACHINE_LOST =
  "the log was trimmed, and its checkpoint has no state of this program's machine: start with the " +
  "directory of a node that ran with the machine, or with an empty one in such a cluster";

export function describeUnreadTopic(topic: string): string {
  return (
    `the checkpoint's machine has not read ${topic}, and the log cannot be applied again from its start: ` +
    `take ${topic} out of the machine's topics, and copy its records to a new topic once all members list that one; ` +
    "or, if the leader's machine has read it, start this member with an empty directory"
  );
}

export function describeDivergence(leader: string, contradiction?: string): string {
  const what =
    contradiction === undefined
      ? "lacks entries that this node knows as committed"
      : `sent an entry that contradicts this node's entries (expected: ${contradiction})`;
  return (
    `the leader ${leader} ${what}, so other members have ` +
    "lost data or were rolled back. This node keeps them and stops. Save its records with `cairn " +
    "log dump`, or make a new cluster of it with `cairn recover`; to give them up, start it with " +
    "an empty directory"
  );
}
