// A call with one request and one answer, on its HTTP/2 stream.

import { status as Status } from "@grpc/grpc-js";
import type { Caller } from "../../api/service/caller.ts";
import { TOO_MUCH_ARRIVES } from "./arrivals.ts";
import { type CallParts, DirectCall, type OpenedStream } from "./direct-call.ts";
import { frameAll } from "./framed-messages.ts";
import { type UnaryMethod, UnaryRequest } from "./grpc-gate.ts";
import { within } from "./grpc-interceptor.ts";
import { grpcStatusOf } from "./grpc-status.ts";

export class DirectUnaryCall extends DirectCall {
  readonly #method: UnaryMethod;
  #caller: Caller | null = null;

  constructor(parts: CallParts, opened: OpenedStream, method: UnaryMethod) {
    super(parts, opened);
    this.#method = method;
  }

  override begin(): void {
    super.begin();
    if (this.isOver) return;
    within(this.watches, () => {
      this.#caller = this.admit();
    });
  }

  refuse(): void {
    this.finish(grpcStatusOf(TOO_MUCH_ARRIVES));
  }

  protected received(): void {
    const { length, bytes } = this.decoder;
    if (length === null || this.refuseLargeMessage()) return;
    if (bytes <= length) this.charge();
    else
      this.finish({ code: Status.UNIMPLEMENTED, details: `${this.path} takes only one request` });
  }

  protected requestsEnded(): void {
    const message = this.decoder.next();
    if (message === null) {
      this.finish({ code: Status.UNIMPLEMENTED, details: `${this.path} needs a request` });
      return;
    }
    this.charge();
    const request = new UnaryRequest(message, this.decoder.room);
    for (const watch of this.watches) watch.received?.();
    within(this.watches, () => this.#serve(request));
  }

  #serve(request: UnaryRequest): void {
    const caller = this.#caller;
    if (caller === null) return;
    this.#method.serve(caller, request, (status, answer) => {
      if (status === null) this.#answer(answer as Buffer);
      else this.finish(status);
    });
  }

  #answer(message: Buffer): void {
    if (this.isOver) return;
    for (const watch of this.watches) watch.sent?.(1);
    this.finish(null, frameAll([message]));
  }
}
