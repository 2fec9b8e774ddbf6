// Requests about cursors and the fence. Each cursor has its own access right.

import { utf8Length } from "../../../core/base/encoding/utf8.ts";
import { type Fault, isFault } from "../../../core/base/faults.ts";
import type { Offset } from "../../../core/base/ids.ts";
import { CURSOR_NAME_BYTES_MAX } from "../../../core/entries/control.ts";
import type { Control } from "../../../core/entries/entry.ts";
import type { CursorInfo } from "../../../core/ports/client-requests.ts";
import type {
  DeleteCursorRequest,
  FenceRequest,
  FetchCursorRequest,
  ListCursorsRequest,
} from "../../proto/generated/messages.ts";
import type { CursorCommit, TopicTarget } from "../../proto/rpc-messages.ts";
import { type Access, cursorNeed, needFor } from "../access.ts";
import type { Caller } from "../caller.ts";
import type { AppendConditions, Done, NodeRequests } from "../node-requests.ts";
import { placeOf } from "../topic-places.ts";
import { takePage } from "./pages.ts";

type Fetched = { readonly kind: "cursor"; readonly cursor: CursorInfo };
type Cursors = {
  readonly kind: "cursors";
  readonly cursors: readonly CursorInfo[];
  readonly next: string;
};

export class CursorRequests {
  readonly #node: NodeRequests;
  readonly #access: Access;

  constructor(node: NodeRequests, access: Access) {
    this.#node = node;
    this.#access = access;
  }

  commit(caller: Caller, request: CursorCommit): Promise<Done | Fault> {
    const { name, ttlMs, expected } = request;
    const offset = request.offset as Offset;
    const at = expected === undefined ? {} : { expectedCursor: expected as Offset | null };
    return this.#move(caller, { kind: "cursor", name, offset, ttlMs }, at);
  }

  delete(caller: Caller, { name, expectedOffset }: DeleteCursorRequest): Promise<Done | Fault> {
    const at = expectedOffset === null ? {} : { expectedCursor: expectedOffset as Offset };
    return this.#move(caller, { kind: "cursor", name, offset: null, ttlMs: 0 }, at);
  }

  fetch(caller: Caller, request: FetchCursorRequest): Promise<Fetched | Fault> {
    return this.#node.confirmed(caller, () => this.#fetch(caller, request));
  }

  async #fetch(caller: Caller, request: FetchCursorRequest): Promise<Fetched | Fault> {
    const { name, consistency } = request;
    const fault = this.#refusal(caller, name) ?? (await this.#node.freshen(caller, consistency));
    if (fault !== null) return fault;
    const answer = await this.#node.ask(caller, { kind: "read-cursors", names: [name] });
    if (isFault(answer)) return answer;
    const [cursor] = answer.cursors;
    if (cursor !== undefined) return { kind: "cursor", cursor };
    return { code: "cursor-not-found", name };
  }

  /** The cursors with this prefix that the client may read, by name. */
  async list(caller: Caller, request: ListCursorsRequest): Promise<Cursors | Fault> {
    const { prefix, consistency } = request;
    const fault = await this.#node.freshen(caller, consistency);
    if (fault !== null) return fault;
    const answer = await this.#node.ask(caller, { kind: "read-cursors", names: null });
    if (isFault(answer)) return answer;
    const begins = answer.cursors.filter(({ name }) => name.startsWith(prefix));
    const page = await takePage<CursorInfo, CursorInfo>(begins, request.from, {
      getName: ({ name }) => name,
      keepVisible: (cursors) =>
        this.#access.keepAllowed(caller, this.#node.slices, cursors, (cursor, allows) =>
          allows(cursorNeed(cursor.name)) ? cursor : null,
        ),
    });
    if (isFault(page)) return page;
    return { kind: "cursors", cursors: page.items, next: page.next };
  }

  async fence(
    caller: Caller,
    { token, expectedToken }: Pick<FenceRequest, "token" | "expectedToken">,
    topic?: TopicTarget,
  ): Promise<Done | Fault> {
    const refused = this.#access.refusal(caller, needFor(topic, "write"));
    if (refused !== null) return refused;
    if (utf8Length(token) > CURSOR_NAME_BYTES_MAX) {
      const what = `token: above ${CURSOR_NAME_BYTES_MAX} bytes`;
      return { code: "malformed", what };
    }
    const condition = expectedToken === null ? {} : { fencingToken: expectedToken };
    const conditions = { ...condition, topic: placeOf(topic) };
    return this.#node.change(caller, { kind: "fence", token }, conditions);
  }

  async #move(
    caller: Caller,
    control: Extract<Control, { kind: "cursor" }>,
    conditions: AppendConditions,
  ): Promise<Done | Fault> {
    const fault = this.#refusal(caller, control.name);
    if (fault !== null) return fault;
    return this.#node.change(caller, control, conditions);
  }

  #refusal(caller: Caller, name: string): Fault | null {
    const bytes = utf8Length(name);
    if (bytes === 0 || bytes > CURSOR_NAME_BYTES_MAX) {
      const what = `name: must have 1 to ${CURSOR_NAME_BYTES_MAX} bytes`;
      return { code: "malformed", what };
    }
    return this.#access.refusal(caller, cursorNeed(name));
  }
}
