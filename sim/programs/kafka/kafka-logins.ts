// An operator creates two users with Kafka's APIs, and they log in at any broker by SCRAM. The reader
// may read the default topic, and the stranger nothing. After the faults, the reader is removed while
// it is logged in.

import { createHash, createHmac } from "node:crypto";
import * as cluster from "../../../src/api/kafka/protocol/cluster-apis.ts";
import { ERROR } from "../../../src/api/kafka/protocol/error-codes.ts";
import {
  AlterUserScramCredentials,
  DescribeUserScramCredentials,
} from "../../../src/api/kafka/protocol/operator-apis.ts";
import { ListOffsets } from "../../../src/api/kafka/protocol/record-apis.ts";
import type { Api, DecodedOf, GivenOf } from "../../../src/api/kafka/protocol/schema.ts";
import { Caller } from "../../../src/api/service/caller.ts";
import { isFault } from "../../../src/core/base/faults.ts";
import { millis } from "../../../src/core/base/ids.ts";
import { DEFAULT_TOPIC } from "../../../src/core/entries/topics.ts";
import { RETRIES } from "../../checks/kafka/claims.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import type { NodeService } from "../node-service.ts";
import { type ProgramEnvironment, sleep } from "../program-host.ts";
import { OVER_TLS, REVOCATION_MS } from "../rights.ts";
import { report, servicesOf, within } from "../schedule.ts";
import type { ServedRecords } from "../served-records.ts";
import { toolOf } from "./kafka-admin.ts";
import { dialAny } from "./kafka-operator.ts";
import { ANY_VERSION, type KafkaSocket } from "./kafka-socket.ts";
import { errorsIn, QUESTIONS } from "./operator-requests.ts";
import { SUBJECTS, type Tool } from "./tool-requests.ts";

const [READER, STRANGER] = ["reader", "stranger"];
const RETRY_MS = 100;
/** A cluster that has lost a member early may never reach the feature level, so the program gives up. */
const LATE_ATTEMPTS = 5;
/** While a member is away, a change of rights waits until that member would serve no old ones. */
const CHANGE_MS = 12_000;
const REQUESTS_EACH_TIME = 10;
const DENIALS: readonly number[] = [
  ERROR.topicAuthorizationFailed,
  ERROR.groupAuthorizationFailed,
  ERROR.clusterAuthorizationFailed,
  ERROR.transactionalIdAuthorizationFailed,
];
/** These list only what the client may see, or ask for nothing. */
const OPEN_APIS = ["Metadata", "DescribeCluster", "Fetch", "ListGroups", "ListTransactions"];
const [TOPIC, LITERAL, PREFIXED, READ, DENY, ALLOW, ANY] = [2, 3, 4, 3, 2, 3, 1];
const RULE = {
  ...{ resourceType: TOPIC, resourceName: DEFAULT_TOPIC, resourcePatternType: LITERAL },
  ...{ principal: `User:${READER}`, host: "*", operation: READ, permissionType: ALLOW },
};
/** The denial is for another host, so it never applies. */
const RULES = [
  RULE,
  {
    ...RULE,
    resourceName: "def",
    resourcePatternType: PREFIXED,
    host: "::1",
    permissionType: DENY,
  },
];
const FILTER = {
  ...{ resourceTypeFilter: ANY, patternTypeFilter: ANY, operation: ANY, permissionType: ANY },
  ...{ resourceNameFilter: null, hostFilter: null, principalFilter: RULE.principal },
};
const TAIL = { replicaId: -1, topics: [{ name: DEFAULT_TOPIC, partitions: [{ timestamp: -1 }] }] };

/** Stands for the salted password, which would take thousands of hashes. */
const secretOf = (password: string): Buffer => createHash("sha256").update(password).digest();
const hmac = (key: Buffer, text: string): Buffer => createHmac("sha256", key).update(text).digest();

export class KafkaLogins {
  readonly #environment: ProgramEnvironment;
  readonly #planned: ProgramOf<"kafka-logins">;
  readonly #tool: Tool;
  /** The processes that have accepted a login. Others may not know yet that the log has users. */
  readonly #informed = new WeakSet<NodeService>();
  /** The processes that have not answered root's last request to them. Root prefers the others. */
  readonly #silent = new WeakSet<NodeService>();
  /** False once a change has an unknown outcome. It could still arrive after the removal. */
  #isCertain = true;

  constructor(
    environment: ProgramEnvironment,
    planned: ProgramOf<"kafka-logins">,
    id: number,
    served: ServedRecords,
  ) {
    this.#environment = environment;
    this.#planned = planned;
    this.#tool = toolOf(environment, id, served);
  }

  async run(): Promise<void> {
    const { context, healed } = this.#environment;
    await sleep(this.#planned.atMs);
    if (!(await this.#createUsers())) return;
    const visits: Promise<unknown>[] = [];
    for (let time = 0; time < this.#planned.times; time++) {
      visits.push(this.#read(), this.#guess(), this.#trespass());
      if (!context.isClosing) await Promise.race([sleep(this.#planned.everyMs), healed]);
    }
    await Promise.all([healed, ...visits]);
    await Promise.all([this.#list(), this.#explain(READER), this.#explain(STRANGER)]);
    if (this.#isCertain) await this.#remove();
  }

  /** The rules come first, so a member that knows a user also knows its rights. */
  async #createUsers(): Promise<boolean> {
    const enable = async (): Promise<boolean> => {
      const [member] = this.#environment.prng.shuffled(servicesOf(this.#environment));
      const caller = new Caller("root", OVER_TLS);
      const result = await within(
        member?.call(({ rights }) =>
          rights.change(caller, { act: "enable" }, { mayForward: true }),
        ),
      );
      if (isFault(result) && result.code === "feature-unavailable")
        await within(member?.call(({ admin }) => admin.finishUpgrade(caller)));
      return Boolean(result) && !isFault(result);
    };
    const add = (name: string) => {
      const password = {
        iterations: 4096,
        salt: Buffer.from(name),
        saltedPassword: secretOf(name),
      };
      return this.#change(AlterUserScramCredentials, {
        upsertions: [{ name, mechanism: 1, ...password }],
      });
    };
    return (
      (await this.#insist(enable)) &&
      (await this.#change(cluster.CreateAcls, { creations: RULES })) &&
      (await add(READER)) &&
      add(STRANGER)
    );
  }

  /** Null if the login has not succeeded. */
  async #logIn(user: string, password = user): Promise<KafkaSocket | null> {
    const [socket, service] = dialAny(this.#environment) ?? [];
    if (socket === undefined || service === undefined) return null;
    const wasInformed = this.#informed.has(service);
    const code = await scram(socket, user, secretOf(password));
    const at = `${service.computer.name} has`;
    if (code === ERROR.none && password !== user)
      report(this.#environment, "refusal-due", `${at} let ${user} log in`, "the password is wrong");
    if (code === ERROR.saslAuthenticationFailed && password === user && wasInformed)
      report(this.#environment, "refusal-true", `${at} refused ${user}`, "the password is right");
    if (code !== ERROR.none) socket.close();
    else this.#informed.add(service);
    return socket.isOpen ? socket : null;
  }

  async #read(): Promise<void> {
    const socket = await this.#logIn(READER);
    const errors = errorsIn(await socket?.send(ListOffsets, TAIL));
    socket?.close();
    if (errors.some((code) => DENIALS.includes(code)))
      report(
        this.#environment,
        "refusal-true",
        "a read of the reader is denied",
        "it has the right",
      );
  }

  async #guess(): Promise<void> {
    (await this.#logIn(this.#environment.prng.pick([READER, "nobody"]), "guess"))?.close();
  }

  /** The stranger sends requests of tools and of operators. Each must be denied. */
  async #trespass(): Promise<void> {
    const { prng } = this.#environment;
    const socket = await this.#logIn(STRANGER);
    if (socket === null) return;
    const send = async (api: Api, request: GivenOf<Api["request"]>, versions = ANY_VERSION) => {
      const response = await socket.send(api, request, undefined, versions);
      const isRefused = errorsIn(response).some(
        (code) => DENIALS.includes(code) || RETRIES.has(code),
      );
      if (response === null || isRefused) return response;
      const answer = `the stranger's ${api.name} gets ${JSON.stringify(response).slice(0, 600)}`;
      report(this.#environment, "refusal-due", answer, "it has no rights");
      return response;
    };
    const steps = SUBJECTS.flatMap(({ changes, reads }) => [...changes, ...reads]);
    const requests = [
      ...steps
        .filter(({ api }) => !OPEN_APIS.includes(api.name))
        .map(({ api, run }) => () => {
          const version = prng.between(...api.versions);
          return run(this.#tool, (request) => send(api, request, [version, version]), version);
        }),
      ...QUESTIONS.filter(({ isOpen }) => !isOpen).map(
        ({ api, request, versions }) =>
          () =>
            send(api, request, versions),
      ),
      () => send(cluster.CreateAcls, { creations: [{ ...RULE, principal: `User:${STRANGER}` }] }),
      () => send(cluster.DeleteAcls, { filters: [FILTER] }),
      () => send(AlterUserScramCredentials, { deletions: [{ name: READER, mechanism: 1 }] }),
    ];
    for (const request of prng.shuffled(requests).slice(0, REQUESTS_EACH_TIME))
      if (socket.isOpen) await request();
    socket.close();
  }

  /** A tool sees its own changes at every broker. */
  async #list(): Promise<void> {
    const rules = await this.#ask(cluster.DescribeAcls, FILTER);
    const users = await this.#ask(DescribeUserScramCredentials, { users: null });
    const lacks = (what: string) =>
      report(this.#environment, "stale-read", `a broker lacks ${what}`, "they were acknowledged");
    if (rules !== null && rules.resources.length !== RULES.length) lacks("the reader's rules");
    const names = users?.results.map(({ user }) => user) ?? [READER, STRANGER];
    if (!names.includes(READER) || !names.includes(STRANGER)) lacks("the two users");
  }

  /** Cairn's own tools agree with what was stored through Kafka's protocol. */
  async #explain(subject: string): Promise<void> {
    const [member] = this.#environment.prng.shuffled(servicesOf(this.#environment));
    const root = () => new Caller("root", OVER_TLS);
    const question = { subject, operation: "read", object: `topic/${DEFAULT_TOPIC}`, host: "::2" };
    const [list, verdict] = await Promise.all([
      within(member?.call(({ rights }) => rights.list(root()))),
      within(member?.call(({ rights }) => rights.explain(root(), question))),
    ]);
    if (list !== undefined && "users" in list && !list.users.includes(subject))
      report(this.#environment, "stale-read", `the users are ${list.users}`, `${subject} is one`);
    if (verdict === undefined || !("reason" in verdict)) return;
    if (verdict.isAllowed !== (subject === READER))
      report(
        this.#environment,
        "response-true",
        `of ${subject}: ${verdict.reason}`,
        "only the reader may read",
      );
  }

  async #remove(): Promise<void> {
    const { stage } = this.#environment;
    const session = await this.#logIn(READER);
    const deletions = [{ name: READER, mechanism: 1 }];
    const isRemoved = await this.#change(AlterUserScramCredentials, { deletions });
    const dueAt = stage.now + millis(REVOCATION_MS);
    while (isRemoved && session?.isOpen === true) {
      const isLate = stage.now > dueAt;
      const response = await session.send(ListOffsets, TAIL);
      if (response === null || errorsIn(response).length > 0) break;
      const removal = `it was removed more than ${REVOCATION_MS} ms before`;
      if (isLate) report(this.#environment, "revocation-holds", "the reader is served", removal);
      await sleep(RETRY_MS);
    }
    session?.close();
    await this.#change(cluster.DeleteAcls, { filters: [FILTER] });
  }

  /** Sends a request as root. Null unless it has succeeded. */
  async #ask<Of extends Api>(
    api: Of,
    request: GivenOf<Of["request"]>,
  ): Promise<DecodedOf<Of["response"]> | null> {
    const [socket, service] = dialAny(this.#environment, this.#silent) ?? [];
    if (socket === undefined || service === undefined) return null;
    const response = await socket.send(api, request, CHANGE_MS, ANY_VERSION);
    socket.close();
    if (response === null) this.#silent.add(service);
    else this.#silent.delete(service);
    return errorsIn(response).length === 0 ? response : null;
  }

  #change<Of extends Api>(api: Of, request: GivenOf<Of["request"]>): Promise<boolean> {
    return this.#insist(async () => {
      const isDone = (await this.#ask(api, request)) !== null;
      this.#isCertain &&= isDone;
      return isDone;
    });
  }

  /** False if it has given up. */
  async #insist(attempt: () => Promise<boolean>): Promise<boolean> {
    for (let left = LATE_ATTEMPTS; left > 0; await sleep(RETRY_MS)) {
      if (await attempt()) return true;
      if (this.#environment.context.isClosing) left--;
    }
    return false;
  }
}

/** The client's side of SCRAM-SHA-256 (RFC 5802). Returns the error code, or null without a response. */
async function scram(socket: KafkaSocket, user: string, secret: Buffer): Promise<number | null> {
  const say = (text: string) =>
    socket.send(cluster.SaslAuthenticate, { authBytes: Buffer.from(text) }, undefined, ANY_VERSION);
  await socket.send(cluster.SaslHandshake, { mechanism: "SCRAM-SHA-256" }, undefined, 1);
  const first = `n=${user},r=nonce`;
  const response = await say(`n,,${first}`);
  if (response?.errorCode !== ERROR.none) return response?.errorCode ?? null;
  const challenge = Buffer.from(response.authBytes).toString();
  const final = `c=biws,${challenge.split(",")[0]}`;
  const clientKey = hmac(secret, "Client Key");
  const storedKey = createHash("sha256").update(clientKey).digest();
  const signature = hmac(storedKey, `${first},${challenge},${final}`);
  const proof = Buffer.from(clientKey.map((byte, at) => byte ^ (signature[at] ?? 0)));
  return (await say(`${final},p=${proof.toString("base64")}`))?.errorCode ?? null;
}
