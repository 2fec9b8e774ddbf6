// Two real nodes, and mirrors between them whose calls to the target a test can hold back.

import { afterAll, afterEach, beforeEach, onTestFinished, vi } from "vitest";
import { NO_SEQUENCE } from "../../src/api/proto/rpc-messages.ts";
import { type CairnClient, connect } from "../../src/client/client.ts";
import { startCluster } from "../../src/exports/testing.ts";
import { SYSTEM_CLOCK } from "../../src/mirror/clock.ts";
import { Mirror } from "../../src/mirror/mirror.ts";
import type { MirrorOptions } from "../../src/mirror/session.ts";
import { Side } from "../../src/mirror/side.ts";

/** Runs before a call to the target. `name` is that of the cursor, or the sequence of an append. */
export type Hook = (method: string, name: string) => unknown;

const HOOKED = ["commitCursor", "deleteCursor", "listCursors", "configureTopic"] as const;
const hooks = new WeakMap<CairnClient, Hook>();
const BOOM = new Error("boom");

export async function useClusters() {
  const start = () => startCluster({ nodes: 1, kafka: false });
  const clusters = { source: await start(), target: await start() };
  const [source, target] = [clusters.source.client, clusters.target.client];
  afterAll(() => Promise.all([clusters.source.stop(), clusters.target.stop()]));
  beforeEach(hookAppends);
  afterEach(() => void vi.restoreAllMocks());

  const clock = { ...SYSTEM_CLOCK };

  function mirror(topic: string, options: Partial<MirrorOptions> = {}, hook?: Hook) {
    const stopper = new AbortController();
    const notices: string[] = [];
    const connectTo = (side: keyof typeof clusters) => {
      const client = connect({ addresses: clusters[side].addresses });
      if (side === "target" && hook !== undefined) addHook(client, hook);
      return client;
    };
    const errors = new Mirror(
      { connect: connectTo, clock },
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
    clock,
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
  hooks.set(client, hook);
}

function hookAppends(): void {
  const { append } = Side.prototype;
  vi.spyOn(Side.prototype, "append").mockImplementation(async function (this: Side, ...given) {
    const { sequence } = given[1];
    await hooks.get(this.client)?.(
      sequence === NO_SEQUENCE ? "askSequence" : "append",
      `${sequence}`,
    );
    return append.apply(this, given);
  });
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
