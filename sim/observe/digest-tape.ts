// Records the digests of a run so that it can be compared with another one: at checkpoints, and
// within one window after each event, with a description of the event. sim/commands/determinism.ts
// compares them.

import type { Instant, NodeId } from "../../src/core/base/ids.ts";
import type { Digest } from "./digest.ts";
import { describeFormatted, EventFormatter, type FormattedEvent } from "./event-formatter.ts";

/** The number of events between checkpoints, and in a window. */
export const CHECKPOINT_EVENTS = 256;

/** Something that happened during an event. */
export interface TapedWord {
  readonly node: NodeId | null;
  readonly text: string;
  /** The digest up to here. It may differ although the texts are the same. */
  readonly digest: string;
}

export interface TapedEvent {
  /** The event's number in the run, from 1. */
  readonly event: number;
  readonly at: Instant;
  /** The digest after this event. */
  readonly digest: string;
  readonly words: readonly TapedWord[];
}

/** The record as plain data, possibly from another process. */
export interface Taped {
  readonly events: number;
  /** The digest of the whole run. */
  readonly digest: string;
  /** One after each CHECKPOINT_EVENTS events. */
  readonly checkpoints: readonly string[];
  /** The events of the window, in order; empty without a window. */
  readonly window: readonly TapedEvent[];
}

export class DigestTape {
  /** Add this to the observers of the run. */
  readonly formatter: EventFormatter;
  readonly #from: number;
  readonly #checkpoints: string[] = [];
  readonly #window: TapedEvent[] = [];
  #words: TapedWord[] = [];
  #events = 0;
  #digest: Digest | null = null;

  /** `window` is the number of the checkpoint after which the window begins; null: no window. */
  constructor(window: number | null) {
    this.#from = window === null ? Number.POSITIVE_INFINITY : window * CHECKPOINT_EVENTS;
    this.formatter = new EventFormatter((formatted) => this.#record(formatted));
  }

  /** The run begins. `digest` will grow with it. */
  begin(digest: Digest): void {
    this.#digest = digest;
  }

  /** An event is over. `events` is the number of events so far. */
  note(events: number, at: Instant): void {
    this.#events = events;
    if (events % CHECKPOINT_EVENTS === 0) this.#checkpoints.push(`${this.#digest}`);
    if (events <= this.#from || events > this.#from + CHECKPOINT_EVENTS) return;
    this.#window.push({ event: events, at, digest: `${this.#digest}`, words: this.#words });
    this.#words = [];
  }

  /** The record of a completed run. */
  taped(digest: string): Taped {
    return {
      events: this.#events,
      digest,
      checkpoints: this.#checkpoints,
      window: this.#window,
    };
  }

  /** Called during an event, whose number is one more than that of the last. */
  #record(formatted: FormattedEvent): void {
    if (this.#events < this.#from || this.#events >= this.#from + CHECKPOINT_EVENTS) return;
    const text = describeFormatted(formatted).trim();
    this.#words.push({ node: formatted.node, text, digest: `${this.#digest}` });
  }
}
