// The steps of a protocol's run as rows of text.

import type { NodeId } from "../../../src/core/base/ids.ts";
import type { CrashKind } from "../../world/disk-view.ts";
import type { ProcessHost } from "./process-host.ts";
import type { ProcessEvent, ProcessOutput } from "./protocol.ts";
import type { ProtocolObserver, ProtocolRun } from "./protocol-run.ts";

const TEXT_MAX = 60;

export class ProtocolTrace implements ProtocolObserver {
  readonly lines: string[] = [];
  #run: ProtocolRun | null = null;

  attach(run: ProtocolRun): void {
    this.#run = run;
  }

  started({ name, life }: ProcessHost): void {
    this.#add(name, life === 1 ? "starts" : "starts again");
  }

  crashed({ name }: ProcessHost, kind: CrashKind): void {
    this.#add(name, kind === "power" ? "loses its power" : "crashes");
  }

  paused({ name }: ProcessHost): void {
    this.#add(name, "is paused");
  }

  resumed({ name }: ProcessHost): void {
    this.#add(name, "goes on");
  }

  pathsCut(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    this.#add("", `cut: ${from.join(" ")} ${isBothWays ? "<-x->" : "-x->"} ${to.join(" ")}`);
  }

  pathsMended(from: readonly NodeId[], to: readonly NodeId[], isBothWays: boolean): void {
    this.#add("", `whole again: ${from.join(" ")} ${isBothWays ? "<->" : "->"} ${to.join(" ")}`);
  }

  healed(): void {
    this.#add("", "all faults have ended");
  }

  stepped(
    host: ProcessHost,
    event: ProcessEvent<unknown, unknown>,
    outputs: readonly ProcessOutput<unknown, unknown>[],
  ): void {
    if (event.kind === "start" && outputs.length === 0) return;
    const state = this.#run?.describe(host) ?? "";
    const after = state === "" ? "" : `  (${state})`;
    this.#add(host.name, `${describeEvent(event)}${after}`);
    for (const output of outputs) this.#add("", `    ${describeOutput(output)}`);
  }

  #add(name: string, what: string): void {
    const seconds = ((this.#run?.now ?? 0) / 1e6).toFixed(4).padStart(9);
    const time = name === "" && what.startsWith(" ") ? "".padStart(9) : seconds;
    this.lines.push(`${time}  ${name.padEnd(3)} ${what}`);
  }
}

export function describeEvent(event: ProcessEvent<unknown, unknown>): string {
  switch (event.kind) {
    case "start":
      return `has read ${event.stored.size} stored values`;
    case "message":
      return `gets ${textOf(event.message)} from ${event.from}`;
    case "request":
      return `is asked ${textOf(event.request)} (request ${event.id})`;
    case "synced":
      return `has synced (${event.id})`;
    case "deadline":
      return "has reached its deadline";
  }
}

function describeOutput(output: ProcessOutput<unknown, unknown>): string {
  switch (output.kind) {
    case "send":
      return `sends ${textOf(output.message)} to ${output.to}`;
    case "write":
      return `writes ${output.key} = ${textOf(output.value)}`;
    case "sync":
      return `syncs (${output.id})`;
    case "answer":
      return `answers request ${output.id}: ${textOf(output.answer)}`;
  }
}

/** Plain data, short enough for a row. */
export function textOf(value: unknown): string {
  const text = typeof value === "string" ? value : (JSON.stringify(value) ?? "nothing");
  const plain = text.replaceAll('"', "");
  return plain.length <= TEXT_MAX ? plain : `${plain.slice(0, TEXT_MAX - 3)}...`;
}
