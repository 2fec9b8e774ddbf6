// Finds the settings with which an agent starts, but from which its clients or its data will suffer. The
// start logs them, `cairn agent --check` prints them, and the checkup reports them to the doctor.

import { readCertificates } from "../../client/connection/pem-certificates.ts";
import type { ProblemCode } from "../../core/base/problems.ts";
import { timeText } from "../../terminal/notation/topic-settings.ts";
import type { AgentConfig } from "../config/config.ts";
import { isTemporaryPlace } from "../config/data-dir.ts";
import { bracketed, isLoopback, isUnspecified, splitAddress } from "../config/member-names.ts";
import { hostMemory, memoryShortfall } from "../config/memory-shares.ts";
import { hasEnoughDescriptors } from "../descriptor-share.ts";
import { expiryOf } from "../security/certificate-expiry.ts";
import { advertisedHosts, hostsMissingIn } from "../security/certificate-hosts.ts";
import type { OwnFiles } from "./own-files.ts";

export interface Warning {
  readonly what: ProblemCode;
  /** Only for the agent's log. */
  readonly facts?: Readonly<Record<string, string>>;
  /** Every client may read it. */
  readonly detail?: string;
}

/** The warnings that the agent itself logs at its start. */
export function* settingWarnings(config: AgentConfig, { serverTls }: OwnFiles): Generator<Warning> {
  const { dataDir, address, memory, limits, kafka, restAddr } = config;
  if (isTemporaryPlace(dataDir)) yield { what: "data-dir-temporary", facts: { dataDir } };
  if (isUnspecified(splitAddress(address)?.host ?? ""))
    yield { what: "address-not-reachable", facts: {}, detail: address };
  const shortfall = memoryShortfall(memory, limits, hostMemory(), restAddr !== null);
  if (shortfall !== null) yield { what: "limits-exceed-memory", facts: {}, detail: shortfall };
  if (config.allowEveryone) yield { what: "everyone-allowed", facts: {} };
  else if (config.serverTls === null) yield { what: "no-transport-security", facts: {} };
  for (const host of serverTls ? hostsMissingIn(serverTls.cert, advertisedHosts(config)) : [])
    yield { what: "address-not-in-certificate", facts: {}, detail: host };
  if (config.ignoredVariables !== undefined)
    yield {
      what: "kafka-variables-ignored",
      facts: {},
      detail: config.ignoredVariables.join(", "),
    };
  for (const name of kafka?.controllers ?? [])
    yield { what: "controller-listener-closed", facts: {}, detail: name };
  for (const { name, host, port, hasTls } of kafka?.listeners ?? [])
    if (!hasTls && !isLoopback(host))
      yield {
        what: "kafka-without-tls",
        facts: { listener: name, address: `${bracketed(host)}:${port}` },
        detail: name,
      };
}

/** Adds the warnings that the agent's parts log with facts of their own, and those that no start logs. */
export function* allWarnings(config: AgentConfig, files: OwnFiles): Generator<Warning> {
  yield* settingWarnings(config, files);
  if (config.record !== null) yield { what: "recording" };
  if (!hasEnoughDescriptors(config.limits)) yield { what: "few-descriptors" };
  if (files.rules?.casbin.warnings.length) yield { what: "access-rules-doubtful" };
  if (files.readableKeys?.length)
    yield { what: "keys-readable", detail: files.readableKeys.join(", ") };
  const { backupKeep: keepMs, backupEvery: everyMs } = config;
  if (keepMs !== null && keepMs < everyMs)
    yield { what: "backup-keep-short", detail: timeText(keepMs) };
  if (files.hasAuthorityKey) yield { what: "authority-key-on-node" };
  const [end] = [files.serverTls, files.peerTls]
    .flatMap((pems) => (pems ? [...readCertificates(pems.cert), ...readCertificates(pems.ca)] : []))
    .map((certificate) => expiryOf(certificate, Date.now()))
    .flatMap(({ state, notAfter }) => (state === "valid" ? [] : notAfter))
    .sort();
  if (end !== undefined) yield { what: "certificate-ends", detail: end.slice(0, 10) };
}
