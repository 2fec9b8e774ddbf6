// Collects the output of one turn.

import type { DiskOperation } from "../base/disk.ts";
import type { Notice } from "../base/notice.ts";
import type { Answer } from "../ports/client-requests.ts";
import type { StoreRequest } from "../ports/object-store.ts";
import type { Dial, LinkClose, LinkSend, LinksOutput, NodeOutput, Stopped } from "./protocol.ts";

/** Takes answers to clients. */
export type AnswerOutput = Pick<OutputDraft, "answer">;

export class OutputDraft {
  #operations: DiskOperation[] = [];
  #storeRequests: StoreRequest[] = [];
  #dials: Dial[] = [];
  #sends: LinkSend[] = [];
  #closes: LinkClose[] = [];
  #answers: Answer[] = [];
  #notices: Notice[] = [];
  #stopped: Stopped | null = null;
  #empty = true;

  operations(operations: readonly DiskOperation[]): void {
    for (const operation of operations) this.#operations.push(operation);
    if (operations.length > 0) this.#empty = false;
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
      operations: this.#operations,
      dials: this.#dials,
      sends: this.#sends,
      closes: this.#closes,
      answers: this.#answers,
      notices: this.#notices,
      stopped: this.#stopped,
    };
    this.#operations = [];
    this.#dials = [];
    this.#sends = [];
    this.#closes = [];
    this.#answers = [];
    this.#notices = [];
    this.#stopped = null;
    this.#empty = true;
    if (this.#storeRequests.length === 0) return output;
    return { ...output, storeRequests: this.#storeRequests.splice(0) };
  }
}
