// `cairn mirror`: checks the flags, runs the mirror, and prints what it copied.

import { stopperOf } from "../client/abort-signals.ts";
import { grouped, plural } from "../core/base/encoding/counts.ts";
import { DEFAULT_TOPIC, validateTopicName } from "../core/entries/topics.ts";
import { SYSTEM_CLOCK } from "../mirror/clock.ts";
import { Mirror } from "../mirror/mirror.ts";
import type { Mirrored } from "../mirror/session.ts";
import { CommandError, EXIT } from "../terminal/exit.ts";
import { ProgressBar, printNote, printResult, Rate } from "../terminal/terminal.ts";
import { connectTo, findTarget, type Target } from "./connect.ts";

export interface MirrorFlags {
  readonly from?: string;
  readonly to?: string;
  readonly fromProfile?: string;
  readonly toProfile?: string;
  readonly fromCertsDir?: string;
  readonly toCertsDir?: string;
  readonly as?: string;
  readonly topics?: string;
  readonly name?: string;
  readonly begin?: string;
  readonly follow?: boolean;
  readonly skipGaps?: boolean;
  readonly json?: boolean;
}

const POLL_MS = 5_000;
const SILENCE_MS = 15_000;

export async function runMirror(flags: MirrorFlags): Promise<void> {
  const { name = null, follow = false, skipGaps = false } = flags;
  if (name === "") throw new CommandError("--name: expected a name", EXIT.usage);
  const given = { name, follow, skipGaps, begin: beginOf(flags.begin), topics: topicsOf(flags) };
  const clusters = { source: clusterOf(flags, "from"), target: clusterOf(flags, "to") };
  const interrupted = stopperOf(undefined, ["SIGINT"]);
  const progress = new ProgressBar("mirrored", null);
  const rate = new Rate();
  const totals = new Map<string, Mirrored>();
  let records = 0;
  const mirror = new Mirror(
    { connect: (side) => connectTo(clusters[side]), clock: SYSTEM_CLOCK },
    {
      ...given,
      pollMs: POLL_MS,
      silenceMs: SILENCE_MS,
      signal: interrupted.signal,
      notice: ({ topic, message }) => {
        printNote(`${topic === null ? "all topics" : `topic ${topic}`}: ${message}`);
      },
      advanced: (step) => {
        const key = `${step.topic}/${step.partition}`;
        const before = totals.get(key) ?? { from: step.from, records: 0 };
        totals.set(key, { ...step, from: before.from, records: before.records + step.records });
        records += step.records;
        progress.update(records, `${grouped(records)} records, ${grouped(rate.of(records))}/s`);
      },
    },
  );
  const errors = await mirror.run().finally(() => progress.stop());
  const failed = [...errors].map(([topic, { side, code }]) => ({ topic, side, code }));
  const partitions = [...totals.values()];
  const [only] = given.topics.join() === DEFAULT_TOPIC && failed.length === 0 ? partitions : [];
  const count = new Set(partitions.map(({ topic }) => topic)).size;
  const text = `${plural(count, "topic")}, ${plural(records, "record")}`;
  // Scripts for the default topic read its offsets, which `--begin` needs.
  const offsets = only && { from: only.from, end: only.end };
  await print(flags, { ...offsets, records, partitions, failed }, text);
  if (interrupted.signal.aborted) process.exitCode = EXIT.interrupted;
  else if (errors.size > 0)
    throw new CommandError(`not mirrored: ${[...errors.keys()].join(", ")}`);
}

function beginOf(text: string | undefined): number | null {
  if (text === undefined) return null;
  const offset = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(offset)) return offset;
  throw new CommandError(`--begin: expected an offset of the source, got "${text}"`, EXIT.usage);
}

function topicsOf({ topics, begin }: MirrorFlags): readonly string[] {
  if (topics === undefined) {
    const how = "name the topics to copy, as in --topics orders,payments, or all with --topics '*'";
    throw new CommandError(`--topics is missing: ${how}`, EXIT.usage);
  }
  const names = topics.split(",").map((name) => name.trim());
  const wrong = names.find((name) => validateTopicName(name.replace(/\*$/, "_")) !== null);
  if (wrong !== undefined) {
    const what = `expected a topic's name, or its beginning and *, got "${wrong}"`;
    throw new CommandError(`--topics: ${what}`, EXIT.usage);
  }
  if (begin !== undefined && names.some((name) => name !== DEFAULT_TOPIC)) {
    const what = `only for the topic ${DEFAULT_TOPIC}; --skip-gaps passes trimmed records`;
    throw new CommandError(`--begin: ${what}`, EXIT.usage);
  }
  return names;
}

function clusterOf(flags: MirrorFlags, side: "from" | "to"): Target {
  const { as } = flags;
  const [addr, profile, certsDir] = [
    flags[side],
    flags[`${side}Profile`],
    flags[`${side}CertsDir`],
  ];
  // Without --as, the profile still names the subject.
  if ([addr, profile, certsDir, as].every((value) => value !== undefined)) {
    const what = `has no effect with --${side}, --${side}-certs-dir and --as`;
    throw new CommandError(`--${side}-profile: ${what}`, EXIT.usage);
  }
  try {
    return findTarget({
      ...(addr === undefined ? {} : { addr }),
      ...(profile === undefined ? {} : { profile }),
      ...(certsDir === undefined ? {} : { certsDir }),
      ...(as === undefined ? {} : { as }),
    });
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    // This command has its own names for the flags of a connection, and no --plaintext.
    const text = error.message
      .replace(/\n.*--plaintext$/, "")
      .replace(/--tls-ca-file.*--tls-key-file/, "--profile")
      .replace(/--(certs-dir|profile)/g, `--${side}-$1`)
      .replaceAll("--addr", `--${side}`);
    throw new CommandError(
      `${side === "from" ? "source" : "target"}: ${text}`.split("\n"),
      error.exitCode,
    );
  }
}

/** Standard output is only for JSON. */
async function print({ json = false }: MirrorFlags, result: object, text: string): Promise<void> {
  if (json) await printResult({ json }, result, []);
  else printNote(text);
}
