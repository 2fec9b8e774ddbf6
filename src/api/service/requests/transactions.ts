// Requests about transactions: those of Cairn's clients, and those of operators. A transaction's
// records take the way of all appends.

import { type Fault, isFault } from "../../../core/base/faults.ts";
import { KAFKA_PRODUCER_MIN } from "../../../core/entries/record-batch.ts";
import {
  type ProducerChange,
  TRANSACTION_ENDED,
  type TransactionCondition,
} from "../../../core/entries/transactions.ts";
import type { TransactionInfo } from "../../../core/ports/client-requests.ts";
import type {
  EndTransactionRequest,
  ListTransactionsResponse,
  OpenSessionRequest,
  OpenTransaction,
  SessionResponse,
} from "../../proto/generated/messages.ts";
import {
  type Access,
  clusterNeed,
  type Need,
  topicNeed,
  transactionNeed,
  WHOLE_LOG,
} from "../access.ts";
import type { Caller } from "../caller.ts";
import type { NodeRequests } from "../node-requests.ts";
import type { GroupRequests } from "./groups.ts";
import { takePage } from "./pages.ts";

type Changed = Promise<SessionResponse | Fault>;

export class TransactionRequests {
  readonly #node: NodeRequests;
  readonly #access: Access;
  readonly #groups: GroupRequests;

  constructor(node: NodeRequests, access: Access, groups: GroupRequests) {
    this.#node = node;
    this.#access = access;
    this.#groups = groups;
  }

  async open(caller: Caller, request: OpenSessionRequest): Changed {
    const { transactionId: id, producerId: newProducerId, timeoutMs } = request;
    const fault = this.#access.refusal(caller, transactionNeed(id));
    if (fault !== null) return fault;
    if (newProducerId === 0 || newProducerId >= KAFKA_PRODUCER_MIN)
      return { code: "malformed", what: "producer_id: expected 1 to 2^48-1" };
    return this.#change(caller, { kind: "init", id, by: null, timeoutMs, newProducerId });
  }

  async end(caller: Caller, request: EndTransactionRequest): Changed {
    const { transactionId: id, offsets } = request;
    const fault = this.#access.refusal(caller, transactionNeed(id));
    if (fault !== null) return fault;
    if (!request.commit) return this.#change(caller, endOf(id, request, "abort"));
    const commit = offsets && (await this.#groups.checkedCommit(caller, offsets));
    if (isFault(commit)) return commit;
    const commits = commit === null ? [] : [commit];
    return this.#change(caller, { ...endOf(id, request, "commit"), commits });
  }

  async list(caller: Caller, from?: string): Promise<ListTransactionsResponse | Fault> {
    const open = await this.#readOpen(caller, null);
    if (isFault(open)) return open;
    const page = await takePage<TransactionInfo, OpenTransaction>(open, from, {
      getName: ({ id }) => id,
      weigh: ({ partitions }) => 1 + partitions.length,
      keepVisible: (some) => this.#access.keepAllowed(caller, this.#node.slices, some, showOpen),
    });
    if (isFault(page)) return page;
    return { transactions: page.items.sort((a, b) => a.startedMs - b.startedMs), next: page.next };
  }

  /** Aborts the transaction with this `serial`, or else whichever is open when the request arrives. */
  async abort(caller: Caller, id: string, serial?: number): Changed {
    const found =
      this.#access.refusal(caller, clusterNeed("alter")) ?? (await this.#readOpen(caller, [id]));
    if (isFault(found)) return found;
    const [open] = found;
    if (open !== undefined)
      return this.#change(caller, endOf(id, open, "abort"), { begunAt: serial ?? open.index });
    if (serial !== undefined) return TRANSACTION_ENDED;
    return { code: "transaction-state", what: "no transaction with this id is open" };
  }

  async #readOpen(
    caller: Caller,
    ids: string[] | null,
  ): Promise<readonly TransactionInfo[] | Fault> {
    const fault = await this.#node.freshen(caller, "linearizable");
    if (fault !== null) return fault;
    const answer = await this.#node.ask(caller, { kind: "read-transactions", ids, isOpen: true });
    return isFault(answer) ? answer : answer.transactions;
  }

  #change(
    caller: Caller,
    change: ProducerChange,
    only?: Pick<TransactionCondition, "begunAt">,
  ): Changed {
    return this.#node.transact(caller, change, true, only);
  }
}

/** The part of a transaction that the client may see, if any. */
function showOpen(
  { id, index: serial, timestamp: startedMs, timeoutMs, partitions }: TransactionInfo,
  allows: (need: Need) => boolean,
): OpenTransaction | null {
  // Under a policy file, an administrator of the cluster sees all transactions.
  const maySee = (need: Need): boolean =>
    allows(need) || allows({ ...need, object: WHOLE_LOG, anyOf: ["admin"] });
  if (!maySee(transactionNeed(id, "describe"))) return null;
  const held = partitions.flatMap(({ topic, partition, firstOffset }) =>
    firstOffset !== null && maySee(topicNeed(topic, "describe"))
      ? [{ topic, partition, firstOffset }]
      : [],
  );
  return { id, startedMs, timeoutMs, partitions: held, serial };
}

function endOf(id: string, { producerId, epoch }: SessionResponse, outcome: "commit" | "abort") {
  const by = { producerId, epoch };
  return { kind: "end", id, by, outcome, raisesEpoch: true, commits: [] } as const;
}
