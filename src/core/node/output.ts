// Collects the output of one turn.

import type { DiskOperation } from "../base/disk.ts";
import { takeAll } from "../base/machine.ts";
import type { Notice } from "../base/notice.ts";
import type { Answer } from "../ports/client-requests.ts";
import type { StoreRequest } from "../ports/object-store.ts";
import type { Dial, LinkClose, LinkSend, LinksOutput, NodeOutput, Stopped } from "./protocol.ts";

/** Takes answers to clients. */
export type AnswerOutput = Pick<OutputDraft, "answer">;

export class OutputDraft {
  readonly #operations: DiskOperation[] = [];
  readonly #storeRequests: StoreRequest[] = [];
  readonly #dials: Dial[] = [];
  readonly #sends: LinkSend[] = [];
  readonly #closes: LinkClose[] = [];
  readonly #answers: Answer[] = [];
  readonly #notices: Notice[] = [];
  #stopped: Stopped | null = null;
  #empty = true;

  operations(operations: readonly DiskOperation[]): void {
    if (operations.length === 0) return;
    for (const operation of operations) this.#operations.push(operation);
    this.#empty = false;
  }

  store(request: StoreRequest): void {
    this.#storeRequests.push(request);
    this.#empty = false;
  }

  links(links: LinksOutput): void {
    this.#dials.push(...links.dials);
    for (const send of links.sends) this.#sends.push(send);
    this.#closes.push(...links.closes);
    this.#notices.push(...links.notices);
    this.#empty = false;
  }

  close(close: LinkClose): void {
    this.#closes.push(close);
    this.#empty = false;
  }

  answer(answer: Answer): void {
    this.#answers.push(answer);
    this.#empty = false;
  }

  notice(level: Notice["level"], what: string, facts: Notice["facts"]): void {
    this.#notices.push({ level, what, facts });
    this.#empty = false;
  }

  stopped(how: Stopped): void {
    this.#stopped = how;
    this.#empty = false;
  }

  /** Everything since the last call; null when there is nothing. */
  take(): NodeOutput | null {
    if (this.#empty) return null;
    const output: NodeOutput = {
      operations: takeAll(this.#operations),
      dials: takeAll(this.#dials),
      sends: takeAll(this.#sends),
      closes: takeAll(this.#closes),
      answers: takeAll(this.#answers),
      notices: takeAll(this.#notices),
      stopped: this.#stopped,
    };
    this.#stopped = null;
    this.#empty = true;
    if (this.#storeRequests.length === 0) return output;
    return { ...output, storeRequests: this.#storeRequests.splice(0) };
  }
}
