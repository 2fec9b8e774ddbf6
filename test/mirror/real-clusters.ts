// Two real nodes, and mirrors between them whose calls to the target a test can hold back.

import { afterAll, afterEach, onTestFinished, vi } from "vitest";
import { type CairnClient, connect } from "../../src/client/client.ts";
import { startCluster } from "../../src/exports/testing.ts";
import { Mirror } from "../../src/mirror/mirror.ts";
import type { MirrorOptions } from "../../src/mirror/session.ts";

/** Runs before a call to the target. `name` is that of the cursor, or the sequence of an append. */
export type Hook = (method: string, name: string) => unknown;

const HOOKED = ["commitCursor", "deleteCursor", "listCursors", "configureTopic"] as const;
const BOOM = new Error("boom");

export async function useClusters() {
  const start = () => startCluster({ nodes: 1, kafka: false });
  const clusters = { source: await start(), target: await start() };
  const [source, target] = [clusters.source.client, clusters.target.client];
  afterAll(() => Promise.all([clusters.source.stop(), clusters.target.stop()]));
  afterEach(() => void vi.restoreAllMocks());

  function mirror(topic: string, options: Partial<MirrorOptions> = {}, hook?: Hook) {
    const stopper = new AbortController();
    const notices: string[] = [];
    const errors = new Mirror(
      (side) => {
        const client = connect({ addresses: clusters[side].addresses });
        if (side === "target" && hook !== undefined) addHook(client, hook);
        return client;
      },
      {
        topics: [topic],
        name: "dr",
        begin: null,
        follow: false,
        skipGaps: false,
        pollMs: 20,
        silenceMs: 60_000,
        signal: stopper.signal,
        advanced: () => undefined,
        notice: ({ code }) => notices.push(code),
        ...options,
      },
    ).run();
    /** The code of the topic's error, if there is one. */
    const ended = errors.then((all) => all.get(topic)?.code);
    const stop = async () => {
      stopper.abort();
      await ended;
    };
    onTestFinished(stop);
    return { notices, errors, ended, stop };
  }

  return {
    source,
    target,
    mirror,
    put: (topic: string, ...values: string[]) => source.topic(topic).append(recordsOf(values)),
    commit: (topic: string, ...values: string[]) =>
      source.transaction((tx) => tx.topic(topic).append(recordsOf(values))),
    /** Leaves offsets without records. */
    abort: (topic: string) =>
      source
        .transaction(async (tx) => {
          await tx.topic(topic).append(recordsOf(["aborted"]));
          throw BOOM;
        })
        .catch((error) => error === BOOM || Promise.reject(error)),
    copied: (topic: string) => Array.fromAsync(target.topic(topic).read(), (each) => each.text()),
  };
}

const recordsOf = (values: readonly string[]) => values.map((value) => ({ key: value, value }));

function addHook(client: CairnClient, hook: Hook): void {
  for (const method of HOOKED) {
    const call = client[method].bind(client) as (...given: unknown[]) => Promise<never>;
    client[method] = async (...given: unknown[]) => {
      await hook(method, `${given[0]}`);
      return call(...given);
    };
  }
  const topicOf = client.topic.bind(client);
  vi.spyOn(client, "topic").mockImplementation(((name: string) => {
    const topic = topicOf(name);
    const appendAs: typeof topic.appendAs = async (producer, records, options) => {
      await hook(records[0]?.value === "?" ? "askSequence" : "append", `${producer.sequence}`);
      return topic.appendAs(producer, records, options);
    };
    return { appendAs, read: topic.read.bind(topic) };
  }) as never);
}

/** Holds back the first call for which "METHOD NAME" matches, once `skipped` such calls have passed. */
export function gate(pattern: RegExp, skipped = 0) {
  const [reached, opened] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  let left = skipped;
  const hook: Hook = (method, name) => {
    if (!pattern.test(`${method} ${name}`) || left-- !== 0) return null;
    reached.resolve();
    return opened.promise;
  };
  return { hook, reached: reached.promise, open: opened.resolve };
}
