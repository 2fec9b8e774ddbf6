// Receives events for operators. A node never reads anything back, so logs cannot influence
// decisions.

import type { Notice } from "../base/notice.ts";

export interface Telemetry {
  notice(notice: Notice): void;
  /** Counts a notice in the metrics without logging it. */
  count?(notice: Pick<Notice, "level" | "what">): void;
}
