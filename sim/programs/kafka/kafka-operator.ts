// An operator's tools ask any broker the questions of operator-requests.ts, and check the responses.

import { SOLE_LISTENER } from "../../../src/api/kafka/broker/listener.ts";
import { RETRIES } from "../../checks/kafka/claims.ts";
import type { ProgramOf } from "../../plan/programs.ts";
import type { NodeService } from "../node-service.ts";
import type { ProgramEnvironment } from "../program-host.ts";
import { repeat, report, servicesOf } from "../schedule.ts";
import { KafkaSocket } from "./kafka-socket.ts";
import { errorsIn, type KafkaQuestion, QUESTIONS } from "./operator-requests.ts";

const QUESTIONS_EACH_TIME = 4;
/** Rights can be changed only over TLS. */
const SECURE = { ...SOLE_LISTENER, hasTls: true };

export async function operate(
  environment: ProgramEnvironment,
  planned: ProgramOf<"kafka-operator">,
): Promise<void> {
  const asked: Promise<void>[] = [];
  await repeat(environment, planned, () => {
    for (const question of environment.prng.shuffled(QUESTIONS).slice(0, QUESTIONS_EACH_TIME))
      asked.push(check(environment, question));
  });
  await Promise.all(asked);
}

/**
 * A connection to any running node, if possible one that is not `silent`. sim/checks/kafka does not
 * see it. Null if all are down.
 */
export function dialAny(
  environment: ProgramEnvironment,
  silent?: WeakSet<NodeService>,
): [KafkaSocket, NodeService] | null {
  const services = environment.prng.shuffled(servicesOf(environment));
  const service = services.find((each) => !silent?.has(each)) ?? services[0];
  if (service === undefined) return null;
  const parts = environment.partsFor(service.computer.address);
  return [new KafkaSocket(service, parts, undefined, SECURE), service];
}

async function check(environment: ProgramEnvironment, question: KafkaQuestion): Promise<void> {
  const { api, request, errors = [], versions, isTrue } = question;
  const [socket, service] = dialAny(environment) ?? [];
  const commits = environment.context.computers.map(({ raft }) => raft?.commitIndex ?? 0);
  const response = await socket?.send(api, request, undefined, versions);
  socket?.close();
  const got = errorsIn(response);
  if (response == null || got.some((code) => RETRIES.has(code))) return;
  const answer = `${service?.computer.name} answers ${api.name} with ${JSON.stringify(response).slice(0, 600)}`;
  if (`${got}` !== `${errors}`) {
    const property = got.length === 0 ? "refusal-due" : "refusal-true";
    report(environment, property, answer, `its errors must be [${errors}]`);
  } else if (isTrue?.(response, Math.max(...commits)) === false)
    report(environment, "response-true", answer, "that was not true when it was asked");
}
