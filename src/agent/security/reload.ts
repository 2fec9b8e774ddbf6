// Reloads certificates and access rules when their files change, without a restart. If new files
// cannot be used, the old ones stay in use and the log says why. Also warns of certificates that
// expire soon.

import { FileWatch } from "../../adapters/disk/file-watch.ts";
import { readCertificates } from "../../client/connection/pem-certificates.ts";
import { DAY_MS } from "../../core/base/encoding/utc.ts";
import type { Telemetry } from "../../core/ports/telemetry.ts";
import { describeError } from "../../terminal/exit.ts";
import { expiryOf, howToRenew } from "./certificate-expiry.ts";

/** Something that is read from files. */
export interface ReloadSource {
  /** In kebab case. The notices are called `<what>-reloaded` and `<what>-not-reloaded`. */
  readonly what: string;
  readonly files: readonly string[];
  /**
   * Reads and checks the files and starts to use them. Returns a short description of what is new,
   * or null if nothing has changed. Throws, and changes nothing, if the files cannot be used.
   */
  reload(): Promise<string | null>;
}

/** The log says this often that files are still unusable. */
const REMIND_EVERY_MS = 10 * 60 * 1000;

export class Reloader {
  readonly #telemetry: Telemetry;
  readonly #watches: readonly FileWatch[];
  /** Sources with unusable files, with the reason that was logged last, and when. */
  readonly #broken = new Map<ReloadSource, { readonly why: string; readonly atMs: number }>();

  constructor(telemetry: Telemetry, sources: readonly ReloadSource[], everyMs?: number) {
    this.#telemetry = telemetry;
    this.#watches = sources.map(
      (source) => new FileWatch(source.files, () => this.#reload(source), everyMs),
    );
  }

  close(): void {
    for (const watch of this.#watches) watch.close();
  }

  async #reload(source: ReloadSource): Promise<boolean> {
    const { what } = source;
    const files = source.files.join(", ");
    try {
      const now = await source.reload();
      const wasBroken = this.#broken.delete(source);
      if (now === null && !wasBroken) return true;
      const facts = { files, now: now ?? "unchanged" };
      this.#telemetry.notice({ level: "info", what: `${what}-reloaded`, facts });
      return true;
    } catch (error) {
      const why = describeError(error);
      const said = this.#broken.get(source);
      const atMs = performance.now();
      if (said?.why === why && atMs - said.atMs < REMIND_EVERY_MS) return false;
      this.#broken.set(source, { why, atMs });
      const facts = { files, why, inUse: "the previous version" };
      this.#telemetry.notice({ level: "error", what: `${what}-not-reloaded`, facts });
      return false;
    }
  }
}

/** The certificates in use, with the files they came from. */
export type PemsInUse = () => readonly { readonly file: string; readonly pem: string }[];

/**
 * Warns of certificates that have expired or soon will: at the start, daily, and after a reload.
 */
export class ExpiryWarnings {
  readonly #telemetry: Telemetry;
  readonly #inUse: PemsInUse;
  readonly #now: () => number;
  readonly #timer: NodeJS.Timeout;

  constructor(telemetry: Telemetry, inUse: PemsInUse, now: () => number = Date.now) {
    this.#telemetry = telemetry;
    this.#inUse = inUse;
    this.#now = now;
    this.#timer = setInterval(() => this.check(), DAY_MS);
    this.#timer.unref();
    this.check();
  }

  check(): void {
    const reported = new Set<string>();
    for (const { file, pem } of this.#inUse()) {
      for (const certificate of readCertificates(pem)) {
        const { name, notAfter, daysLeft, state } = expiryOf(certificate, this.#now());
        // One file often serves both clients and peers.
        const once = `${file} ${certificate.fingerprint256}`;
        if (state === "valid" || reported.has(once)) continue;
        reported.add(once);
        this.#telemetry.notice({
          level: state === "expired" ? "error" : "warn",
          what: `certificate-${state}`,
          facts: { file, name, notAfter, daysLeft, remedy: howToRenew(certificate) },
        });
      }
    }
  }

  close(): void {
    clearInterval(this.#timer);
  }
}
