// Turns commands into bytes and back, and results into the text that is stored for an id.

import { isDeepStrictEqual } from "node:util";
import { isThenable } from "../../client/arguments.ts";
import { CairnError } from "../../client/errors.ts";
import { refuseUnknown } from "../../client/options.ts";
import { type Codec, RecordCodecs, type Schema } from "../../client/record-codecs.ts";
import { COMMAND_TOPIC } from "./batch.ts";
import { Rejection } from "./rejection.ts";

/** The second argument of `commands`. All members need the same, and none may return a promise. */
export interface CommandOptions<Command, Result> {
  /** How commands become bytes. Default "json", which refuses what JSON would lose, such as a `Map`. */
  readonly codec?: "json" | "text" | Codec<Command>;
  /** Checks each command before it is submitted. The machine gets its output. Default: none. */
  readonly schema?: Schema<unknown, Command>;
  /** How the results of commands with an id are stored. Default: "json". */
  readonly resultCodec?: "json" | "text" | Codec<Result>;
}

/** What became of a command. Only an error with the code "result-lost" means that it took effect. */
export type CommandOutcome = { readonly result: unknown } | { readonly error: Error };

/** Its first character says what follows. */
export type StoredOutcome = string;
const [TEXT, BASE64, UNDEFINED, REJECTED, LOST] = ["=", "b", "u", "!", "?"];
const STORED_LENGTH_MAX = 64 * 1024;

export class CommandCodecs {
  readonly #commands: RecordCodecs;
  readonly #results: RecordCodecs;
  /** Nothing could then bring back the type that the machine expects. */
  readonly #isPlainJson: boolean;

  constructor(options: CommandOptions<unknown, unknown>) {
    refuseUnknown("commands", options, ["codec", "schema", "resultCodec"]);
    const { resultCodec = "json", ...ofCommands } = options;
    this.#commands = new RecordCodecs(COMMAND_TOPIC, ofCommands);
    this.#isPlainJson = (options.codec ?? "json") === "json" && options.schema === undefined;
    this.#results = new RecordCodecs(COMMAND_TOPIC, { codec: resultCodec });
  }

  /** Throws "malformed" unless the members can decode the bytes, which are a copy. */
  encode(command: unknown): Uint8Array {
    try {
      const bytes = Buffer.from(encodeWith(this.#commands, command));
      const decoded = this.decode(bytes);
      if (!this.#isPlainJson || isEqual(decoded, command)) return bytes;
      throw new Error(
        "JSON would change it, as it does a Date or a class: use plain data, or another codec",
      );
    } catch (cause) {
      throw new CairnError("malformed", `submit: ${(cause as Error)?.message}`, { cause });
    }
  }

  decode(bytes: Uint8Array): unknown {
    return atOnce(this.#commands.validate(atOnce(this.#commands.decodeValue(bytes))));
  }

  /** A result that would not come back equal is stored as lost, so that no repeat gets a wrong one. */
  store(outcome: CommandOutcome): StoredOutcome {
    if ("error" in outcome)
      return `${REJECTED}${outcome.error.message}`.slice(0, STORED_LENGTH_MAX);
    if (outcome.result === undefined) return UNDEFINED;
    try {
      const encoded = encodeWith(this.#results, outcome.result);
      const stored = typeof encoded === "string" ? TEXT + encoded : BASE64 + encoded.toBase64();
      const isKept = stored.length <= STORED_LENGTH_MAX && this.#comesBack(stored, outcome.result);
      return isKept ? stored : LOST;
    } catch {
      return LOST;
    }
  }

  #comesBack(stored: StoredOutcome, result: unknown): boolean {
    const loaded = this.load(stored);
    return "result" in loaded && isEqual(loaded.result, result);
  }

  load(stored: StoredOutcome): CommandOutcome {
    const [kind, text] = [stored[0], stored.slice(1)];
    if (kind === UNDEFINED) return { result: undefined };
    if (kind === REJECTED) return { error: new Rejection(text) };
    if (kind === LOST) {
      const why = "it was longer than 64 KiB, or the resultCodec could not give it back";
      return { error: resultLost(why) };
    }
    const bytes = Buffer.from(text, kind === TEXT ? "utf8" : "base64");
    return { result: atOnce(this.#results.decodeValue(bytes)) };
  }
}

export function resultLost(why: string): CairnError {
  return new CairnError("result-lost", `the command took effect, but its result is lost: ${why}`);
}

/** JSON leaves out the properties that are undefined, which read as undefined again. */
function isEqual(decoded: unknown, given: unknown): boolean {
  return isDeepStrictEqual(decoded, given) || isDeepStrictEqual(decoded, asPlainData(given));
}

/** It also makes usual objects of those without a prototype or of another realm, and 0 of -0. */
function asPlainData(value: unknown): unknown {
  if (Array.isArray(value)) return Array.from(value, asPlainData);
  if (typeof value !== "object" || value === null) return value === 0 ? 0 : value;
  const prototype = Object.getPrototypeOf(value);
  if (prototype !== null && Object.getPrototypeOf(prototype) !== null) return value;
  const defined = Object.entries(value).filter(([, part]) => part !== undefined);
  return Object.fromEntries(defined.map(([name, part]) => [name, asPlainData(part)]));
}

function encodeWith(codecs: RecordCodecs, value: unknown): Uint8Array | string {
  const encoded = atOnce(codecs.value.encode(value));
  if (typeof encoded === "string" || encoded instanceof Uint8Array) return encoded;
  throw new Error("its codec gives neither text nor bytes");
}

function atOnce(value: unknown): unknown {
  if (!isThenable(value)) return value;
  value.then(undefined, () => undefined);
  throw new Error("the codec or the schema returned a promise, and a machine cannot wait");
}
