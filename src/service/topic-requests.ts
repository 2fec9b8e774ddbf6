// Requests about topics: create, configure, delete and list. A client needs a right for the topic,
// and sees only the topics that it may use. log-service.ts passes the requests to the node.

import type { TopicInfo } from "../base/client-requests.ts";
import type { Fault } from "../base/faults.ts";
import type { Offset, WallMs } from "../base/ids.ts";
import type { NamedRequest, TopicRequest, TrimPartitionRequest } from "../base/rpc-messages.ts";
import {
  DEFAULT_TOPIC,
  faultOfTopicName,
  faultOfTopicSettings,
  PARTITIONS_MAX,
  TOPIC_SETTINGS,
  type TopicChange,
} from "../base/topics.ts";
import { type Access, topicNeed } from "./access.ts";
import type { Caller } from "./caller.ts";
import { type Done, type Faulted, faultOf, type NodeRequests } from "./node-requests.ts";
import { placeOf } from "./topic-places.ts";

type Trimmed = { readonly kind: "trimmed"; readonly startOffset: number };
type Topics = { readonly kind: "topics"; readonly topics: readonly TopicInfo[] };

export class TopicRequests {
  readonly #node: NodeRequests;
  readonly #access: Access;

  constructor(node: NodeRequests, access: Access) {
    this.#node = node;
    this.#access = access;
  }

  create(caller: Caller, request: TopicRequest): Promise<Done | Faulted> {
    const { name, partitions } = request;
    const settings = { ...TOPIC_SETTINGS, ...request.settings };
    const change = { kind: "create", name, partitions: partitions || 1, settings } as const;
    return this.#change(caller, change);
  }

  configure(caller: Caller, request: TopicRequest): Promise<Done | Faulted> {
    const { name, partitions, settings } = request;
    return this.#change(caller, {
      kind: "configure",
      name,
      partitions: partitions === 0 ? null : partitions,
      settings,
    });
  }

  delete(caller: Caller, name: string): Promise<Done | Faulted> {
    return this.#change(caller, { kind: "delete", name });
  }

  /** Resolves with the first remaining offset. */
  async trim(
    caller: Caller,
    { topic, partition, before }: TrimPartitionRequest,
  ): Promise<Trimmed | Faulted> {
    const fault = this.#access.refusalOfAct(caller, topicNeed(topic, "admin"));
    if (fault !== null) return { kind: "fault", fault };
    const place = placeOf({ name: topic, partition });
    if (place !== null && "code" in place) return { kind: "fault", fault: place };
    const target = place === null ? {} : { topic: place };
    const control = { kind: "trim", startOffset: before as Offset } as const;
    const trimmed = await this.#node.change(caller, control, target);
    if (trimmed.kind === "fault") return trimmed;
    const listed = await this.#node.ask(caller, { kind: "read-topics", names: [topic] });
    const start = listed.kind === "topics" ? listed.topics[0]?.partitions[partition] : null;
    const known = place === null ? this.#node.status() : start;
    return { kind: "trimmed", startOffset: known?.startOffset ?? before };
  }

  /** The topics that the client may use, by name. */
  list(caller: Caller, request: NamedRequest): Promise<Topics | Faulted> {
    return this.#node.confirmed(caller, () => this.#list(caller, request));
  }

  async #list(caller: Caller, request: NamedRequest): Promise<Topics | Faulted> {
    const { name, consistency } = request;
    const fault = await this.#node.freshen(caller, consistency);
    if (fault !== null) return { kind: "fault", fault };
    if (name !== "") {
      const refused = this.#access.refusalOfTopic(caller, name);
      if (refused !== null) return { kind: "fault", fault: refused };
    }
    const names = name === "" ? null : [name];
    const answer = await this.#node.ask(caller, { kind: "read-topics", names });
    if (answer.kind !== "topics") return { kind: "fault", fault: faultOf(answer) };
    // A topic that no entry has created is as old as the cluster.
    const createdAt = (this.#node.status()?.founding?.at ?? 0) as WallMs;
    const topics = answer.topics
      .filter((topic) => this.#access.maySee(caller, topic.name))
      .map((topic) => (topic.id === 0 ? { ...topic, createdAt } : topic));
    if (name !== "" && topics.length === 0) {
      return { kind: "fault", fault: { code: "unknown-topic", topic: name } };
    }
    return { kind: "topics", topics };
  }

  async #change(caller: Caller, change: TopicChange): Promise<Done | Faulted> {
    const fault =
      this.#access.refusalOfAct(caller, topicNeed(change.name, "admin")) ?? faultOfChange(change);
    if (fault !== null) return { kind: "fault", fault };
    const result = await this.#node.change(caller, { kind: "topic", change });
    if (result.kind !== "fault" || result.fault.code !== "topic-exists") return result;
    // The other topic may differ by case, and so have other rules.
    if (this.#access.maySee(caller, result.fault.existing)) return result;
    return { kind: "fault", fault: { ...result.fault, existing: change.name } };
  }
}

/** Why a change is invalid, whatever topics exist; null if it is valid. */
function faultOfChange(change: TopicChange): Fault | null {
  const { name } = change;
  const what = faultOfTopicName(name);
  if (what !== null) return { code: "invalid-topic", topic: name, what };
  if (name === DEFAULT_TOPIC && change.kind !== "create") {
    const why = "the settings of the nodes are those of the topic default, and it always exists";
    return { code: "invalid-topic", topic: name, what: why };
  }
  if (change.kind === "delete") return null;
  const { partitions, settings } = change;
  if (partitions !== null && partitions > PARTITIONS_MAX) {
    return { code: "too-many-partitions", partitions, partitionsMax: PARTITIONS_MAX };
  }
  const wrong = faultOfTopicSettings(settings);
  return wrong === null ? null : { code: "malformed", what: wrong };
}
