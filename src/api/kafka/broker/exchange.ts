// One request of a connection, from its frame to the bytes of its response. It is decoded, handled
// and encoded. PERF: these steps are no async function, because a small request pauses only once.

import { EMPTY_BYTES } from "../../../core/base/encoding/bytes.ts";
import { Caller } from "../../service/caller.ts";
import { statusOf } from "../../service/fault-status.ts";
import { ApiVersions } from "../protocol/cluster-apis.ts";
import { ERROR } from "../protocol/error-codes.ts";
import {
  type RequestHeader,
  readRequestHeader,
  readRequestInSteps,
  writeResponseInSteps,
} from "../protocol/messages.ts";
import type { Api } from "../protocol/schema.ts";
import { MalformedMessage, Reader, Writer } from "../protocol/wire.ts";
import { type ApiHandler, Disconnect, type KafkaCall } from "./handler.ts";
import { mayAnswerWithoutLeader, responseWithoutLeader } from "./leaderless.ts";
import { RightUnknown } from "./rights.ts";
import { type KafkaSession, versionsOf } from "./session.ts";
import type { Upload } from "./uploads.ts";

const CLIENT_ID_LOGGED_MAX = 100;

/** The first error code of a response, which may be 0. Undefined if the handler has thrown. */
export type RequestResult = number | Disconnect | undefined;

/** Called when a request begins. The function that it returns is called when the request ends. */
export type RequestWatcher = (caller: Caller) => (result: RequestResult) => void;

export type ExchangeOutcome = readonly Uint8Array[] | Disconnect;

/** What a connection gives to its requests. */
export interface ExchangeHost {
  readonly session: KafkaSession;
  /** Each request gets a copy, with its own version, client id, software and caller. */
  readonly call: KafkaCall;
  /** The client's address and port. */
  readonly peer: string;
  readonly elementsMax: number | undefined;
  readonly watcher: RequestWatcher | null;
  /** A request will close the connection, so no later one may begin. */
  refused(): void;
  /** A handler has thrown, which is a bug. */
  failed(error: unknown): void;
  /** A request has its outcome. It is never called during `begin`. */
  settled(): void;
}

export class Exchange {
  readonly isPipelined: boolean;
  /**
   * True if the handler yielded to the event loop before it had submitted all its work (slices.ts). Later
   * requests then wait, or they would overtake it.
   */
  isSliced = false;
  caller: Caller | null = null;
  outcome: ExchangeOutcome | null = null;
  readonly #host: ExchangeHost;
  readonly #handler: ApiHandler | undefined;
  readonly #upload: Upload | null;
  #header: RequestHeader | null = null;
  #ended: ReturnType<RequestWatcher> | undefined;

  constructor(host: ExchangeHost, handler: ApiHandler | undefined, upload: Upload | null) {
    this.isPipelined = handler?.isPipelined === true;
    this.#host = host;
    this.#handler = handler;
    this.#upload = upload;
  }

  begin(frame: Uint8Array): void {
    const { session, call } = this.#host;
    const { slices } = call.service;
    const { waiting } = slices;
    const fail = (error: unknown): void => this.#fail(error);
    if (session.expectsBareToken) this.#exchangeToken(frame).catch(fail);
    else {
      let reply: unknown;
      try {
        reply = this.#decode(frame);
      } catch (error) {
        reply = this.#refusalAfter(error) ?? Promise.reject(error);
      }
      Promise.resolve(reply).then((response) => this.#encode(response), fail);
    }
    this.isSliced = slices.waiting > waiting;
  }

  /** Returns the reply, or its promise. */
  #decode(frame: Uint8Array): unknown {
    const { session, call, elementsMax } = this.#host;
    const reader = new Reader(frame, elementsMax);
    const header = readRequestHeader(reader);
    const { key, version, clientId } = header;
    const handler = this.#handler;
    this.#header = header;
    if (handler === undefined) {
      return this.#refuse(
        session.subject === null
          ? "the client has shown neither a certificate nor a password that its listener takes"
          : `API ${key} of the client ${quoteClientId(clientId)} is not served`,
      );
    }
    const { api } = handler;
    if (version < api.versions[0] || version > api.versions[1]) {
      if (api !== ApiVersions) return this.#refuse(describeRefusedVersion(api, header));
      this.#header = { ...header, version: 0 };
      return { errorCode: ERROR.unsupportedVersion, apiKeys: versionsOf([api]) };
    }
    const caller = this.#createCaller(api, header);
    this.caller = caller;
    const own = { ...call, version, clientId, software: session.software, caller };
    const reading = call.service.slices.run(readRequestInSteps(reader, api, version));
    return reading instanceof Promise
      ? reading.then((request) => this.#handle(handler, request, own))
      : this.#handle(handler, reading, own);
  }

  #createCaller(api: Api, { correlationId }: RequestHeader): Caller {
    const { session, call, peer } = this.#host;
    const caller = new Caller(session.subject, {
      method: `kafka/${api.name}`,
      peer,
      requestId: String(correlationId),
      isSecure: call.listener.hasTls === true,
      span: null,
    });
    caller.login = session.login;
    return caller;
  }

  #handle(handler: ApiHandler, request: unknown, call: KafkaCall): unknown {
    const { api } = handler;
    const retriable = responseWithoutLeader(api, request, call);
    if (retriable !== null) return retriable;
    const lapsed = call.caller.login && call.service.access.refusalOfLogin(call.caller);
    if (lapsed !== null) return this.#refuse(statusOf(lapsed).message);
    this.#ended = this.#host.watcher?.(call.caller);
    const answer = handler.handle(request, call);
    if (!mayAnswerWithoutLeader(api)) return answer;
    return Promise.resolve(answer).then((reply) =>
      reply instanceof Disconnect
        ? (responseWithoutLeader(api, request, call, true) ?? reply)
        : reply,
    );
  }

  #encode(reply: unknown): void {
    if (reply instanceof Disconnect || reply === null) {
      this.#settle(reply ?? [], reply ?? ERROR.none);
      return;
    }
    const writer = new Writer();
    let writing: unknown;
    try {
      const { api } = this.#handler as ApiHandler;
      const steps = writeResponseInSteps(writer, api, this.#header as RequestHeader, reply);
      writing = this.#host.call.service.slices.run(steps);
    } catch (error) {
      this.#fail(error);
      return;
    }
    if (writing instanceof Promise) {
      writing.then(
        () => this.#settle(writer.finish(), writer.errorCode),
        (error) => this.#fail(error),
      );
    } else this.#settle(writer.finish(), writer.errorCode);
  }

  async #exchangeToken(token: Uint8Array): Promise<void> {
    const reply = await this.#host.session.authenticate(token);
    if (reply instanceof Disconnect) return this.#settle(reply, reply);
    const writer = new Writer();
    writer.raw(reply.authBytes ?? EMPTY_BYTES);
    this.#settle(reply.errorCode === undefined ? writer.finish() : [], reply.errorCode);
  }

  #refuse(why: string): Disconnect {
    this.#host.refused();
    return new Disconnect(why);
  }

  /** Null if the error is a bug. */
  #refusalAfter(error: unknown): Disconnect | null {
    if (error instanceof RightUnknown) return this.#refuse(error.message);
    if (!(error instanceof MalformedMessage)) return null;
    return this.#refuse(`a request is malformed: ${error.message}`);
  }

  #fail(error: unknown): void {
    const refusal = this.#refusalAfter(error);
    if (refusal === null) this.#host.failed(error);
    this.#settle(refusal ?? new Disconnect("a request failed"), refusal ?? undefined);
  }

  #settle(outcome: ExchangeOutcome, result: RequestResult): void {
    this.#ended?.(result);
    this.outcome = outcome;
    this.#host.settled();
    this.#upload?.ended();
  }
}

/** The client sees only a closed connection, so the node's log must say who it is and what to do. */
function describeRefusedVersion(api: Api, { version, clientId }: RequestHeader): string {
  const [oldest, newest] = api.versions;
  const remedy =
    version < oldest
      ? "set its Kafka version to 2.4 or later, or upgrade it"
      : "set its Kafka version to 4.0, or let it ask the broker for its versions";
  const sent = `the client ${quoteClientId(clientId)} sent ${api.name} ${version}`;
  return `${sent}, but only versions ${oldest} to ${newest} are served: ${remedy}`;
}

function quoteClientId(clientId: string): string {
  return JSON.stringify(clientId.slice(0, CLIENT_ID_LOGGED_MAX));
}
