// Everything that makes a run fail.

export type Violation =
  // What readers got.
  | "lost"
  | "doubled"
  | "reordered"
  | "moved"
  | "foreign-record"
  | "ends-early"
  | "aborted-read"
  | "torn-transaction"
  | "refused-but-stored"
  | "deleted-key-back"
  | "deleted-topic-back"
  | "pipeline-differs"
  | "group-skipped"
  | "group-offset"
  // What writers were told.
  | "offset-used-twice"
  | "acknowledged-without-offset"
  | "produce-failed"
  | "stale-answer"
  // Progress.
  | "stuck"
  | "does-not-resume"
  | "reader-stays-behind"
  | "unreadable"
  | "hung-transaction"
  | "client-hangs"
  | "client-failed"
  // The agents and their commands.
  | "node-stopped"
  | "unclean-stop"
  | "does-not-stop"
  | "forbidden-event"
  | "backup-failed"
  | "verify-failed"
  | "upgrade";

export type Report = (kind: Violation, detail: string) => void;
