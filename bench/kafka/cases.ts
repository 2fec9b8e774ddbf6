// The loads of the benchmark beside Kafka. Load.java describes the commands.

/** The numbers in the answer to a load, in their order. */
export const FIGURES = ["count", "rate", "median", "p99", "longest"] as const;
export type Figure = (typeof FIGURES)[number];

export interface Case {
  /** For --only. */
  readonly name: string;
  readonly what: string;
  readonly command: string;
  /** Its name ends in its number of partitions. Those that begin with "old" are filled first. */
  readonly topic: string;
  /** Kafka's topic, if that is another. */
  readonly kafkaTopic?: string;
  /** The words after the duration. */
  readonly more: string;
  /** Absent: the Java client. "library": Cairn's own client, and the Java client for Kafka. */
  readonly reader?: "library" | "librdkafka";
  /** Each gets a row. */
  readonly figures: readonly (Figure | "cpu")[];
  /** CPU time is shown for each megabyte if this is a number of bytes, else for each of these. */
  readonly per: number | "record" | "transaction" | "second";
}

function produce(name: string, what: string, topic: string, more: string): Case {
  const [inFlight, , bytes] = more.split(" ").map(Number);
  const per = inFlight === 1 ? "record" : (bytes as number);
  const figures = name === "produce-4096" ? (["rate", "p99"] as const) : (["rate"] as const);
  return { name, what: `produce, ${what}`, command: "produce", topic, more, figures, per };
}

function transact(producers: number): Case {
  return {
    name: `transact-${producers}`,
    what: `transactions of 10 records, ${producers} at a time`,
    command: "transact",
    topic: "transactions-3",
    more: `${producers}`,
    figures: ["rate"],
    per: "transaction",
  };
}

function consume(name: string, what: string, topic: string): Case {
  return { name, what, command: "consume", topic, more: "", figures: ["rate"], per: 256 };
}

function follow(name: string, what: string, topic: string, megabytes: number): Case {
  const figures = ["median", "p99"] as const;
  return { name, what, command: "follow", topic, more: `${megabytes}`, figures, per: 256 };
}

export const NARROW: readonly Case[] = [
  produce("produce-1", "1 in flight", "new-1", "1 none 256"),
  produce("produce-256", "256 in flight", "new-1", "256 none 256"),
  produce("produce-4096", "4,096 in flight", "new-1", "4096 none 256"),
  produce("produce-lz4", "4,096 in flight, lz4", "new-1", "4096 lz4 256"),
  produce("produce-zstd", "4,096 in flight, zstd", "new-1", "4096 zstd 256"),
  produce("produce-1k", "4,096 in flight, 1 KiB each", "new-1", "4096 none 1024"),
  produce("produce-100p", "100 partitions", "new-100", "4096 none 256"),
  consume("consume-1p", "consume, 1 partition", "old-1"),
  consume("consume-100p", "consume, 100 partitions", "old-100"),
  {
    ...consume("catch-up", "consume beside appends of 10 MB/s", "old-1"),
    command: "catch-up",
    more: "new-1 10",
    figures: ["rate", "p99"],
  },
  follow("follow-1", "producer to consumer at 1 MB/s", "slow-1", 1),
  follow("follow-10", "producer to consumer at 10 MB/s", "fast-1", 10),
  transact(1),
  transact(16),
];

/** These come last, because idle partitions slow down Kafka's replication. */
export const WIDE: readonly Case[] = [
  consume("consume-1000p", "consume, 1,000 partitions", "old-1000"),
  {
    ...follow("idle-1000p", "a consumer of 1,000 idle partitions", "old-1000", 0),
    figures: ["cpu"],
    per: "second",
  },
  follow("follow-1000p", "the same with 1 MB/s in one of them", "old-1000", 1),
  produce("produce-1000p", "1,000 partitions", "old-1000", "4096 none 256"),
];
