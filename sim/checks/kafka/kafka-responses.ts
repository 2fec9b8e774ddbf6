// Checks the responses of Kafka's protocol. Each part of one, also an error, must have been true
// after some entry: from the last that any node had committed when the request arrived, to the last
// when the response left. So neither a deposed leader nor a new one may answer from an older state.

import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import { Fetch } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { Api } from "../../../src/api/kafka/protocol/schema.ts";
import type { Computer, KafkaRequest } from "../../observe/observer.ts";
import { Checker } from "../checker.ts";
import type { GroundTruth } from "../ground-truth.ts";
import { type ClaimRule, type ErrorName, type Expectation, MEANINGS, RETRIES } from "./claims.ts";
import { GROUP_RULES } from "./group-claims.ts";
import { CommittedView } from "./log-view.ts";
import { TOPIC_RULES } from "./topic-claims.ts";
import { TRANSACTION_RULES } from "./transaction-claims.ts";

export const RULES: ReadonlyMap<Api, ClaimRule[1]> = new Map([
  ...TOPIC_RULES,
  ...GROUP_RULES,
  ...TRANSACTION_RULES,
]);

const NAMES = new Map<number, ErrorName>(
  Object.entries(ERROR).map(([name, code]) => [code, name as ErrorName]),
);
const QUOTED_LENGTH_MAX = 600;

export class KafkaResponses extends Checker {
  readonly #truth: GroundTruth;
  readonly #led = new Map<string, number>();
  /** The last entry that any node had committed when a request arrived, and that its node had. */
  readonly #arrivals = new WeakMap<KafkaRequest, { readonly all: number; readonly own: number }>();

  constructor(truth: GroundTruth) {
    super();
    this.#truth = truth;
  }

  afterTurn({ name, raft }: Computer): void {
    if (raft?.role === "leader") this.#led.set(name, raft.term);
  }

  kafkaAsked({ raft }: Computer, asked: KafkaRequest): void {
    const all = this.#truth.committed.lastIndex;
    this.#arrivals.set(asked, { all, own: Math.min(all, raft?.commitIndex ?? 0) });
  }

  kafkaAnswered(node: Computer, asked: KafkaRequest, response: unknown): void {
    const arrival = this.#arrivals.get(asked);
    // The node had no log then, or that of another cluster.
    if (arrival === undefined) return;
    const { api, version, request } = asked;
    const { lastIndex: to, hasSetBack } = this.#truth.committed;
    const circumstances = { version, isLeader: node.raft?.role === "leader" };
    for (const claim of RULES.get(api)?.(request, response, circumstances) ?? []) {
      // Groups may expire by a log time that was set back later.
      if (RETRIES.has(claim.code) || (hasSetBack && claim.group !== undefined)) continue;
      if (api === Fetch && claim.code === ERROR.corruptMessage && mayReportDamage(node)) continue;
      const from = claim.isLocal && claim.code === ERROR.none ? arrival.own : arrival.all;
      if (this.#holds(claim, from, to)) continue;
      const result = claim.code === ERROR.none ? "success" : (NAMES.get(claim.code) ?? claim.code);
      this.fail(
        claim.code === ERROR.none ? "response-true" : "refusal-true",
        node,
        `${node.name} answers ${api.name} ${version} ${quoted(request)} with ${quoted(response)}`,
        `that ${result} was not true between entry ${from} and ${to}`,
      );
    }
  }

  #holds(claim: Expectation, from: number, to: number): boolean {
    const name = NAMES.get(claim.code) ?? "unknownServerError";
    const isTrue = claim[name] ?? MEANINGS[name];
    for (let index = to; index >= from; index--)
      if (isTrue?.(new CommittedView(this.#truth, this.#led, index, from), claim)) return true;
    return false;
  }
}

/** Consumers throw on this error, so it needs a node without peers, and more than one bad read. */
function mayReportDamage({ raft, disk }: Computer): boolean {
  return (
    raft?.membership.members.length === 1 && (disk.isDamaged || (disk.errors?.badReads ?? 0) > 1)
  );
}

/** Without bytes, and without the empty fields that other versions use. */
function quoted(message: unknown): string {
  const isEmpty = (value: unknown) =>
    value instanceof Uint8Array || value === null || (value as []).length === 0;
  const text = JSON.stringify(message, (_, value) => (isEmpty(value) ? undefined : value));
  return text.slice(0, QUOTED_LENGTH_MAX);
}
