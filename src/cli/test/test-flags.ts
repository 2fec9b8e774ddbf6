// Checks the flags of `cairn test` before anything is started.

import { PARTITIONS_MAX, validateTopicName } from "../../core/entries/topics.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import {
  isKind,
  KINDS,
  type ProgramFault,
  type ProgramFaultKind,
  parseFault,
} from "../../testing/programs/faults.ts";
import type { TestOptions } from "../../testing/programs/options.ts";
import { type Backend, parseBackend } from "../../testing/proxy/backend-proxy.ts";

export interface TestFlags {
  readonly service?: string;
  readonly check?: string;
  readonly setup?: string;
  readonly topic?: readonly string[];
  readonly ignoreTopic?: readonly string[];
  readonly backend?: readonly string[];
  readonly fault?: readonly string[];
  readonly kinds?: readonly string[];
  readonly tries?: string;
  readonly jobs?: string;
  readonly nodes?: string;
  readonly outage?: string;
  readonly patience?: string;
  readonly quiet?: string;
  readonly timeLimit?: string;
  readonly keepGoing?: boolean;
  readonly json?: boolean;
}

const SECONDS_MAX = 3600;

/** `words` are those of the command line that belong to no flag. */
export function testOptionsOf(flags: TestFlags, words: readonly string[] = []): TestOptions {
  if (words.length > 0)
    refuse(`"${words[0]}" belongs to no flag. Put a command in quotes: --service "python shop.py"`);
  for (const name of ["setup", "service", "check"] as const)
    if (flags[name]?.trim() === "") refuse(`--${name}: expected a command`);
  if (flags.tries !== undefined && flags.fault === undefined) refuse("--tries: needs --fault");
  return {
    setup: flags.setup ?? null,
    service: flags.service ?? refuse("--service is required"),
    check: flags.check ?? refuse("--check is required"),
    topics: topicsOf(itemsOf(flags.topic)),
    ignoredTopics: itemsOf(flags.ignoreTopic).map((name) => topicNameOf("--ignore-topic", name)),
    backends: backendsOf(flags.backend ?? []),
    nodes: countOf("--nodes", flags.nodes ?? "1", 7),
    outageMs: millisOf("--outage", flags.outage ?? "4"),
    patienceMs: millisOf("--patience", flags.patience ?? "10"),
    quietMs: millisOf("--quiet", flags.quiet ?? "0.5"),
    plan: flags.fault?.map(faultOf) ?? null,
    tries: countOf("--tries", flags.tries ?? "5", 1000),
    kinds: itemsOf(flags.kinds ?? KINDS).map(kindOf),
    jobs: countOf("--jobs", flags.jobs ?? "1", 64),
    keepsGoing: flags.keepGoing === true,
    timeLimitMs:
      flags.timeLimit === undefined
        ? Number.POSITIVE_INFINITY
        : millisOf("--time-limit", flags.timeLimit),
  };
}

/** Accepts commas as well as spaces between the items. */
function itemsOf(words: readonly string[] = []): string[] {
  return words.flatMap((word) => word.split(","));
}

function topicsOf(items: readonly string[]): Record<string, number> {
  const topics = new Map<string, number>();
  for (const item of items) {
    const [name = "", partitions = "1"] = item.split(/:(.*)/);
    if (topics.has(name)) refuse(`--topic: ${name} is given twice`);
    if (name === "default") refuse("--topic: the name default is reserved");
    topics.set(
      topicNameOf("--topic", name),
      countOf(`--topic ${name}`, partitions, PARTITIONS_MAX),
    );
  }
  return Object.fromEntries(topics);
}

function topicNameOf(flag: string, name: string): string {
  const problem = validateTopicName(name);
  return problem === null ? name : refuse(`${flag}: ${problem}`);
}

/** The messages leave the address out, because it may hold a password. */
function backendsOf(texts: readonly string[]): Backend[] {
  const backends = new Map<string, Backend>();
  for (const text of texts) {
    const backend =
      parseBackend(text) ??
      refuse(
        "--backend: expected a variable and a port, HOST:PORT or URL with a port, such as PGPORT=5432 or CACHE=redis://127.0.0.1:6379",
      );
    const { name } = backend;
    if (backends.has(name)) refuse(`--backend: ${name} is given twice`);
    if (/^(KAFKA_BOOTSTRAP_SERVERS$|CAIRN_)/.test(name)) refuse(`--backend: ${name} is reserved`);
    backends.set(name, backend);
  }
  return [...backends.values()];
}

function faultOf(text: string): ProgramFault {
  const fault = parseFault(text);
  return typeof fault === "string" ? refuse(`--fault: ${fault}`) : fault;
}

function kindOf(text: string): ProgramFaultKind {
  return isKind(text) ? text : refuse(`--kinds: ${text} is none of ${KINDS.join(", ")}`);
}

function countOf(flag: string, text: string, max: number): number {
  if (/^[1-9]\d*$/.test(text) && Number(text) <= max) return Number(text);
  return refuse(`${flag}: expected a whole number from 1 to ${max}, got "${text}"`);
}

function millisOf(flag: string, text: string): number {
  const seconds = /^\d*\.?\d+s?$/.test(text) ? Number.parseFloat(text) : 0;
  if (seconds > 0 && seconds <= SECONDS_MAX) return Math.ceil(1000 * seconds);
  return refuse(`${flag}: expected seconds above 0 and up to ${SECONDS_MAX}, got "${text}"`);
}

function refuse(problem: string): never {
  throw new CommandError(problem, EXIT.usage);
}
