// The type that resets.ts shares with the console's page, which can import nothing of Node.js.

/** What a reset would do. `applyReset` does exactly that. */
export interface ResetPlan {
  readonly group: string;
  readonly topic: string;
  readonly topicId: number;
  /** `from` is null if the group has committed nothing in that partition. */
  readonly moves: readonly {
    readonly partition: number;
    readonly from: number | null;
    readonly to: number;
  }[];
  /** Such as "skips up to 12 records". */
  readonly effect: string;
}
