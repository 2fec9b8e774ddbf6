// The loads of the benchmark beside Kafka. Load.java describes the commands.

export interface Case {
  /** For --only. */
  readonly name: string;
  readonly what: string;
  /**
   * MS stands for the length of a turn, and @ for the system's prefix of the topics that it appends to.
   * A topic's name ends in its number of partitions.
   */
  readonly command: string;
  /** What the row shows. */
  readonly figure: "rate" | "median";
  /** Its weight in the warm-up. */
  readonly warmUp: number;
}

function createCase(name: string, what: string, command: string, more?: Partial<Case>): Case {
  return { name, what, command, figure: "rate", warmUp: 1, ...more };
}

/** The code of a request is optimized only after many requests, so single appends get much of the warm-up. */
export const WARM_CASES: readonly Case[] = [
  createCase("produce-1", "append, 1 in flight", "produce @new-1 MS 1 none", { warmUp: 8 }),
  createCase("produce-256", "append, 256 in flight", "produce @new-1 MS 256 none", { warmUp: 2 }),
  createCase("produce-4096", "append, 4,096 in flight", "produce @new-1 MS 4096 none"),
  createCase("produce-lz4", "the same with lz4", "produce @new-1 MS 4096 lz4"),
  createCase("produce-100p", "the same to 100 partitions", "produce @new-100 MS 4096 none"),
  createCase("transact", "transactions of 10 records", "transact transactions-3 MS"),
  createCase("consume", "read", "consume old-1 MS"),
  createCase("catch-up", "read beside appends of 10 MB/s", "catch-up old-1 MS @new-1 10"),
  createCase("replay", "read of single appends", "consume singles-1 MS"),
  createCase("follow", "producer to consumer, median ms", "follow @slow-1 MS 1000", {
    figure: "median",
    warmUp: 2,
  }),
];

/** New nodes get these loads once, in this order. */
export const COLD_CASES: readonly Case[] = [
  createCase("cold", "cold: the first 1,000 appends", "appends @first-1 1000"),
  createCase("cold", "cold: producer to consumer, median ms", "follow @first-1 MS 100", {
    figure: "median",
  }),
  createCase("cold", "cold: 256 in flight", "produce @first-1 MS 256 none"),
  createCase("cold", "cold: 4,096 in flight", "produce @first-1 MS 4096 none"),
];

/** The topics in a command. */
export function findTopics(command: string): string[] {
  return command.match(/@?[a-z]+-\d+\b/g) ?? [];
}
