// What a RaftMember asks of its host, and how it answers the host's callers.

import type { Refusal } from "../../core/raft/protocol.ts";

/** Carry out its parts in this order. None has to wait for the write. */
export interface RaftReady<Caller> {
  readonly write: RaftFileWrite | null;
  /** They may be lost, repeated, delayed or reordered. */
  readonly messages: readonly { readonly to: string; readonly bytes: Uint8Array }[];
  /** Replace your state by these bytes, which some member has given to `compact`. */
  readonly snapshot: Uint8Array | null;
  /** Apply these. After a restart they come again, from the last snapshot on. */
  readonly commands: readonly CommittedCommand<Caller>[];
  /** Each read and change of the members gets one, and each proposal that is not in `commands`. */
  readonly answers: readonly RaftAnswer<Caller>[];
}

/** Perform the writes one after another, each with an fsync, and then call `persisted` with its id. */
export interface RaftFileWrite {
  readonly id: number;
  readonly bytes: Uint8Array;
  /** False: append the bytes to the file. True: replace the file by them, atomically, as with a rename. */
  readonly replacesFile: boolean;
}

export interface CommittedCommand<Caller> {
  /** Its place in the log. It rises with each command, though not always by one. */
  readonly index: number;
  readonly body: Uint8Array;
  /** Only at the member that proposed it, if that still leads. */
  readonly caller: Caller | undefined;
}

export type RaftAnswer<Caller> = {
  readonly caller: Caller;
} /** The change is committed. For a read: your state is current, so read it now. */ & (
  | { readonly kind: "done" }
  /** It had no effect. `leader` is the member to ask next, if that is known. */
  | {
      readonly kind: "refused";
      readonly why: Refusal | "timed-out";
      readonly leader: string | null;
    }
  /** This member has stopped leading. The proposal may still be committed. */
  | { readonly kind: "unknown" }
);
