// A call with one request and one answer.

import type { Caller } from "../../api/service/caller.ts";
import { TOO_MUCH_ARRIVES } from "./arrivals.ts";
import { frameAll } from "./framed-messages.ts";
import { type UnaryMethod, UnaryRequest } from "./grpc-gate.ts";
import { grpcStatusOf } from "./grpc-status.ts";
import { type CallParts, type OpenedStream, ServedCall } from "./served-call.ts";

export class UnaryCall extends ServedCall {
  readonly #method: UnaryMethod;

  constructor(parts: CallParts, opened: OpenedStream, method: UnaryMethod) {
    super(parts, opened, method.kind);
    this.#method = method;
  }

  received(request: Buffer, room: number): void {
    this.#method.serve(this.caller as Caller, new UnaryRequest(request, room), (status, answer) => {
      if (status === null) this.#answer(answer as Buffer);
      else this.finish(status);
    });
  }

  refused(): void {
    this.finish(grpcStatusOf(TOO_MUCH_ARRIVES));
  }

  #answer(message: Buffer): void {
    if (this.isOver) return;
    for (const watch of this.watches) watch.sent?.(1);
    this.finish(null, frameAll([message]));
  }
}
