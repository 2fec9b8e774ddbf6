// Ends the HTTP/2 sessions that are idle or too old, or whose client no longer answers.

import type { Http2Session, ServerHttp2Session } from "node:http2";

export interface SessionTimes {
  /** How long a connection without a call stays open. */
  readonly idleMsMax: number;
  /**
   * After this time a connection is closed, so that the client connects again and its certificate
   * is checked again. 0 for never.
   */
  readonly ageMsMax: number;
  /** The time between an answered ping and the next one. Default 30 s. */
  readonly keepaliveMs?: number;
  /** How long to wait for the answer to a ping before the connection is closed. Default 60 s. */
  readonly keepaliveAnswerMs?: number;
}

/** The default time between pings. Only they detect a dead consumer that was waiting for records. */
const KEEPALIVE_MS = 30_000;
/** The default timeout of a ping. It is long because on a slow link a ping queues behind a window of records. */
const KEEPALIVE_ANSWER_MS = 60_000;
/** How long calls may continue on a connection that has reached its maximum age. */
const AGE_GRACE_MS = 5_000;

export function startSessionTimers(session: ServerHttp2Session, times: SessionTimes): void {
  closeWhenIdle(session, times.idleMsMax);
  if (times.ageMsMax > 0) closeWhenOld(session, times.ageMsMax);
  keepAlive(session, times);
}

function closeWhenIdle(session: ServerHttp2Session, idleMsMax: number): void {
  let calls = 0;
  const timer = startTimer(idleMsMax, () => calls === 0 && session.close());
  const ended = (): void => {
    if (--calls === 0) timer.refresh();
  };
  session.on("stream", (stream) => {
    calls++;
    stream.on("close", ended);
  });
  session.once("close", () => clearTimeout(timer));
}

function closeWhenOld(session: Http2Session, ageMsMax: number): void {
  // Adds jitter, so that clients that connected together do not reconnect together.
  let timer = startTimer(ageMsMax * (0.9 + 0.2 * Math.random()), () => {
    timer = startTimer(AGE_GRACE_MS, () => session.destroy());
    session.close();
  });
  session.once("close", () => clearTimeout(timer));
}

function keepAlive(session: Http2Session, times: SessionTimes): void {
  const { keepaliveMs = KEEPALIVE_MS, keepaliveAnswerMs = KEEPALIVE_ANSWER_MS } = times;
  const ping = (): void => {
    if (session.destroyed) return;
    timer = startTimer(keepaliveAnswerMs, () => session.destroy());
    session.ping((error) => {
      // A closing session cannot ping, so the timeout is left to destroy it.
      if (error !== null || session.destroyed) return;
      clearTimeout(timer);
      timer = startTimer(keepaliveMs, ping);
    });
  };
  let timer = startTimer(keepaliveMs, ping);
  session.once("close", () => clearTimeout(timer));
}

function startTimer(ms: number, run: () => void): NodeJS.Timeout {
  return setTimeout(run, ms).unref();
}
