// The timeline of real nodes that were recorded (`cairn agent --record DIR`). Each node is replayed
// with the events that it had, so what the page shows is its state at that time.

import {
  decodeRecording,
  encodeOutput,
  type Recording,
} from "../../../src/api/service/recording.ts";
import { InvariantViolation } from "../../../src/core/base/assert.ts";
import { concat, equalBytes, freeze } from "../../../src/core/base/encoding/bytes.ts";
import { plural } from "../../../src/core/base/encoding/counts.ts";
import { crc32c } from "../../../src/core/base/encoding/crc32c.ts";
import type { Instant, NodeId } from "../../../src/core/base/ids.ts";
import { Prng } from "../../../src/core/base/prng.ts";
import { Node } from "../../../src/core/node/node.ts";
import type { NodeEvent, NodeOutput } from "../../../src/core/node/protocol.ts";
import { decodeMessage } from "../../../src/core/node/wire/wire.ts";
import type { RaftMessage } from "../../../src/core/raft/protocol.ts";
import { SIM_PACKING } from "../../clients/sim-packing.ts";
import type { ShownNode } from "./story/teller.ts";
import type { RunEnding, RunTimeline, ShownAppend } from "./timeline.ts";
import { TimelineRecorder } from "./timeline-recorder.ts";

export interface RecordingFile {
  readonly name: string;
  readonly bytes: Uint8Array;
}

/** The sender has already limited the body. */
const BODY_BYTES_MAX = 2 ** 30;

/** One process: from the start of a node to its end. */
interface Life {
  readonly shown: ShownNode;
  readonly node: Node;
  readonly recording: Recording;
  /** From the clock of its machine to the wall clock, in microseconds. */
  readonly offset: number;
  readonly requests: Map<number, ShownAppend>;
  /** The first turn whose output differs from the recorded one; from 1. */
  differsAt: number | null;
  /** An assertion of the node has failed, so its later turns are left out. */
  hasFailed: boolean;
}

interface Turn {
  readonly at: number;
  readonly life: Life;
  readonly nth: number;
}

/** Throws an Error with the reason if a file is not a recording. */
export function timelineOfRecordings(files: readonly RecordingFile[]): RunTimeline {
  const lives = livesOf(files);
  const turns = lives.flatMap((life) =>
    life.recording.turns.map(({ now }, nth): Turn => ({ at: now + life.offset, life, nth })),
  );
  turns.sort((one, other) => one.at - other.at || one.nth - other.nth);
  const begin = turns[0]?.at ?? 0;
  const nodes: ShownNode[] = [];
  for (const { shown } of lives) nodes[shown.place] = shown;
  const stage = { now: 0 as Instant, nodes, history: { calls: [] } };
  const player = new Player();
  player.recorder.attach(stage);
  for (const turn of turns) {
    stage.now = (turn.at - begin) as Instant;
    player.play(turn, stage.now);
  }
  return { ...player.recorder.timeline(endingOf(lives)), requests: player.requests };
}

/** In order of their start, as a node that was started again has several. */
function livesOf(files: readonly RecordingFile[]): Life[] {
  const recordings = files.map(({ name, bytes }) => {
    const recording = decodeRecording(bytes);
    if (typeof recording === "string") throw new Error(`${name}: ${recording}`);
    return { recording, offset: offsetOf(recording) };
  });
  const startOf = ({ recording, offset }: (typeof recordings)[number]) =>
    (recording.turns[0]?.now ?? 0) + offset;
  recordings.sort((one, other) => startOf(one) - startOf(other));
  const names = [...new Set(recordings.map(({ recording }) => recording.options.name))].sort();
  const starts = new Map<NodeId, number>();
  return recordings.map(({ recording, offset }) => {
    const { name } = recording.options;
    const life = (starts.get(name) ?? 0) + 1;
    starts.set(name, life);
    return {
      shown: { name, place: names.indexOf(name), life, isPaused: false },
      node: new Node(recording.options, new Prng(recording.seed), null, null, SIM_PACKING),
      recording,
      offset,
      requests: new Map(),
      differsAt: null,
      hasFailed: false,
    };
  });
}

/** A node is given its wall clock in its first turn. */
function offsetOf({ turns }: Recording): number {
  for (const { now, events } of turns)
    for (const event of events) if (event.kind === "wall") return event.wall * 1000 - now;
  return 0;
}

class Player {
  readonly recorder = new TimelineRecorder();
  readonly requests: ShownAppend[] = [];
  /** Messages that no recorded node has received yet, by their bytes. */
  readonly #underWay = new Map<string, RaftMessage[]>();

  play({ life, nth }: Turn, at: Instant): void {
    const { node, recording, shown } = life;
    const turn = recording.turns[nth];
    if (turn === undefined) return;
    if (nth === 0) this.recorder.nodeStarted(shown);
    if (life.hasFailed) return;
    try {
      for (const event of turn.events) {
        this.#received(life, event, at);
        node.step(turn.now, event);
      }
      if (turn.rang) node.step(turn.now, { kind: "deadline" });
    } catch (error) {
      // A browser has no zlib, so its node cannot follow one that has read or written packs.
      if (!(error instanceof InvariantViolation)) throw error;
      life.differsAt ??= nth + 1;
      life.hasFailed = true;
      this.recorder.recordingEnded(shown);
      return;
    }
    const output = node.takeOutput();
    if (life.differsAt === null && !equalBytes(encodeOutput(output), turn.output))
      life.differsAt = nth + 1;
    const raft = node.raftStatus();
    if (raft !== null) this.recorder.raftChanged(shown, raft);
    if (output !== null) this.#sent(life, output, at);
    if (nth === recording.turns.length - 1 && output?.stopped == null)
      this.recorder.recordingEnded(shown);
  }

  #received({ shown, requests }: Life, event: NodeEvent, at: Instant): void {
    if (event.kind === "link-frame") {
      const decoded = decodeMessage(event.frame, BODY_BYTES_MAX);
      if (decoded.kind !== "raft") return;
      const message = this.#underWay.get(keyOf(event.frame))?.shift() ?? decoded.message;
      this.recorder.frameTaken(shown, decoded.route.from, message);
    } else if (event.kind === "request" && event.request.kind === "append") {
      const from = `a client of ${shown.name}: append`;
      const request: ShownAppend = {
        from,
        startedAt: at,
        endedAt: null,
        outcome: "pending",
        offset: null,
      };
      requests.set(event.request.requestId, request);
      this.requests.push(request);
    }
  }

  #sent({ shown, requests }: Life, output: NodeOutput, at: Instant): void {
    for (const { parts } of output.sends) {
      const frame = freeze(concat(parts));
      const decoded = decodeMessage(frame, BODY_BYTES_MAX);
      if (decoded.kind !== "raft") continue;
      const key = keyOf(frame);
      this.#underWay.set(key, [...(this.#underWay.get(key) ?? []), decoded.message]);
      this.recorder.frameSent(shown, decoded.route.to, null, null, decoded.message);
    }
    for (const answer of output.answers) {
      const request = requests.get(answer.requestId);
      if (request === undefined) continue;
      requests.delete(answer.requestId);
      request.endedAt = at;
      request.outcome = answer.kind === "appended" ? "ok" : "fail";
      if (answer.kind === "appended") request.offset = answer.offset;
    }
    if (output.stopped !== null) this.recorder.nodeStopped(shown, output.stopped);
  }
}

function keyOf(frame: Uint8Array): string {
  return `${crc32c(frame)} ${frame.length}`;
}

function endingOf(lives: readonly Life[]): RunEnding {
  const turns = lives.reduce((sum, { recording }) => sum + recording.turns.length, 0);
  const others = lives.flatMap(({ shown, differsAt }) =>
    differsAt === null ? [] : [`${shown.name}, start ${shown.life}: from turn ${differsAt} on`],
  );
  return {
    isGood: others.length === 0,
    headline:
      others.length === 0
        ? "The end of the recording. Replayed, the nodes did exactly the same."
        : "Replayed, the nodes did something else: another version made the recording, or it has packs. Only the command can replay those.",
    facts: others,
    note: `${plural(turns, "turn")} of ${plural(lives.length, "process", "processes")}`,
  };
}
