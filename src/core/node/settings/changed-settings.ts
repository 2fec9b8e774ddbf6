// Applies the changes in the voters' configurations to the cluster and its declared topics. The leader
// compares each voter's report with the notes in the log (configuration-notes.ts), so an unchanged
// configuration never undoes a command.
//
//   a changed value that   applies
//   keeps more             at once. Waiting for all voters would let records expire meanwhile.
//   deletes more           never. It is reported with the command that applies it.
//   does neither           once all voters have it, so that no election decides.
//
// A voter without notes, as after an upgrade, may have a changed value or an overruled one. If that value
// keeps more, it applies as a hold: the doctor reports it until a command has chosen.

import { after, type Instant, NEVER, NO_INDEX, type NodeId, type WallMs } from "../../base/ids.ts";
import { nameOf } from "../../entries/cluster-members.ts";
import { isClusterSetting, type SettingChanges } from "../../entries/cluster-settings.ts";
import { controlDraft } from "../../entries/control.ts";
import type { EntryHead } from "../../entries/entry.ts";
import { CLUSTER_DEFAULT, validateTopicSettings } from "../../entries/topics.ts";
import type { NodeContext } from "../context.ts";
import type { Duty } from "../duty.ts";
import type { Leadership } from "../gate.ts";
import {
  type ConfigurationNotes,
  findNoted,
  type NoteChanges,
  noteHold,
  noteValues,
  parseNotes,
} from "./configuration-notes.ts";
import {
  type ConfiguredValues,
  describeValue,
  findValue,
  formatCommand,
  formatValue,
  isConfiguredKey,
  judgeChange,
  listConfiguredValues,
  parseTopicKey,
  TOPIC_COUNT,
  toTopicSetting,
} from "./configured-values.ts";
import { validateSwitchingOff } from "./switching-off.ts";
import type { VoterSettings } from "./voter-settings.ts";

/** The keys by which retention deletes records. */
const LIMITS_RECORDS = /^topic-retention-|\/(?:retention|cleanup)/;

interface Change {
  readonly key: string;
  readonly from: number;
  readonly to: number;
  readonly isHold: boolean;
}

export interface HeldSetting {
  /** Null for a setting of the cluster. */
  readonly topic: string | null;
  readonly what: string;
}

/** A voter whose configuration differs from its notes. */
interface ChangedVoter {
  readonly name: NodeId;
  readonly values: ConfiguredValues;
}

export class ChangedSettings implements Duty {
  /** When to try again after a refusal. */
  deadline: Instant = NEVER;
  readonly #context: NodeContext;
  readonly #voters: VoterSettings;
  readonly #own: ConfiguredValues;
  #parsed: { readonly from: SettingChanges; readonly notes: ConfigurationNotes } | null = null;
  /** PERF: the notes with which each report is known to agree. Every wake of the duties asks. */
  readonly #agreeing = new WeakMap<object, ConfigurationNotes>();
  /** The notes that end the holds which a command has decided. */
  #ended: NoteChanges | null = null;
  /** The end of the log after the last hold of this term. */
  #lastOwnIndex = NO_INDEX;

  constructor(context: NodeContext, voters: VoterSettings) {
    this.#context = context;
    this.#voters = voters;
    this.#own = listConfiguredValues(context.options);
  }

  get #notes(): ConfigurationNotes {
    const from = this.#context.replica.state.settings.changesAt();
    if (this.#parsed?.from !== from) this.#parsed = { from, notes: parseNotes(from) };
    return this.#parsed.notes;
  }

  get #voterNames(): NodeId[] {
    return this.#context.replica.state.membership.voters.map(nameOf);
  }

  advance(now: Instant): void {
    const { gate, options } = this.#context;
    if (this.deadline <= now || !gate.isLeading) this.deadline = NEVER;
    if (!gate.isLeading || this.deadline !== NEVER) return;
    if (this.#ended === null && this.#findChangedVoters().length === 0) return;
    const leadership = gate.enter();
    if (leadership === null) return;
    let isDone = this.#ended === null || this.#proposeSettings(now, leadership, this.#ended);
    if (isDone) this.#ended = null;
    for (const voter of this.#findChangedVoters())
      isDone = this.#apply(now, leadership, voter) && isDone;
    if (!isDone) this.deadline = after(now, options.heartbeatInterval);
  }

  onLeadershipLost(): void {
    this.#lastOwnIndex = NO_INDEX;
  }

  /** A command that names a held value ends the hold, even if it confirms that value. */
  onControlEntry({ control, term, index }: EntryHead): void {
    const { gate, replica } = this.#context;
    // Other entries may be older than the hold, or be the hold itself.
    if (!gate.isLeading || term !== replica.raft?.term || index <= this.#lastOwnIndex) return;
    const change = control?.kind === "topic" ? control.change : null;
    for (const key of Object.keys(this.#notes.held)) {
      const field = parseTopicKey(key);
      const isNamed =
        field === null
          ? control?.kind === "settings" && Object.hasOwn(control.changes, key)
          : change?.name === field.topic &&
            (change.kind !== "configure" || field.name in change.settings);
      if (isNamed) this.#ended = { ...this.#ended, ...noteHold(key, null) };
    }
  }

  /** Returns a test for the topics whose longer retention still waits for the log, as on a full disk. */
  findWaitingTopics(): (topic: string) => boolean {
    const keys = this.#findChangedVoters().flatMap((voter) =>
      Object.keys(voter.values).filter(
        (key) => LIMITS_RECORDS.test(key) && this.#findChange(voter, key) !== null,
      ),
    );
    if (keys.some(isClusterSetting)) return () => true;
    const topics = new Set(keys.map((key) => parseTopicKey(key)?.topic));
    return (topic) => topics.has(topic);
  }

  /** Whether this node's value for the key may still apply without a command. */
  isAwaited(key: string): boolean {
    const { replica, options } = this.#context;
    const [value, present] = [this.#own[key], findValue(replica.state, key)];
    if (value === undefined || present === undefined || value === present) return false;
    if (!this.#voterNames.includes(options.name) || !this.#isFollowed(key)) return false;
    const effect = judgeChange(key, present, value);
    if (effect === "deletes-more") return false;
    const needed = effect === "keeps-more" ? [options.name] : this.#voterNames;
    return needed.some((name) => findNoted(this.#notes, name)?.[key] !== value);
  }

  /** Returns the holds that still apply, each with the two commands that end it. */
  describeHolds(): HeldSetting[] {
    return Object.entries(this.#notes.held).flatMap(([key, before]) => {
      const value = findValue(this.#context.replica.state, key);
      if (value === undefined || value !== this.#own[key]) return [];
      return { topic: parseTopicKey(key)?.topic ?? null, what: explainHold(key, before, value) };
    });
  }

  /** With `followsSettings`, FirstSettings takes every change of the cluster's settings. */
  #isFollowed(key: string): boolean {
    const isTaken = this.#context.options.followsSettings === true && isClusterSetting(key);
    return isConfiguredKey(key) && !isTaken;
  }

  #findChangedVoters(): ChangedVoter[] {
    const notes = this.#notes;
    const changed: ChangedVoter[] = [];
    for (const id of this.#context.replica.state.membership.voters) {
      const report = this.#voters.findCurrent(id);
      if (report === undefined || this.#agreeing.get(report) === notes) continue;
      const followed = Object.entries(report).filter(([key]) => this.#isFollowed(key));
      const voter = { name: nameOf(id), values: Object.fromEntries(followed) };
      if (Object.keys(this.#noteVoter(voter)).length > 0) changed.push(voter);
      else this.#agreeing.set(report, notes);
    }
    return changed;
  }

  #noteVoter({ name, values }: ChangedVoter): NoteChanges {
    return noteValues(this.#notes, name, values, this.#voterNames);
  }

  /** Returns the change that a voter's value asks for, or null if it must not apply. */
  #findChange({ name, values }: ChangedVoter, key: string): Change | null {
    const { state } = this.#context.replica;
    const notes = this.#notes;
    const noted = findNoted(notes, name);
    const to = values[key];
    const from = to === noted?.[key] ? undefined : findValue(state, key);
    if (to === undefined || from === undefined) return null;
    const field = parseTopicKey(key);
    const stored = field && state.topics.latest(field.topic)?.settings;
    const isDefault = field
      ? field.name.startsWith("retention") && stored?.[field.name] === CLUSTER_DEFAULT
      : !Object.hasOwn(state.settings.changesAt(), key);
    // A topic gets even an equal retention, or it would follow the cluster when that lowers its own.
    if (to === from && (field === null || !isDefault)) return null;
    const effect = to === from ? "keeps-more" : judgeChange(key, from, to);
    const isKnown = noted !== null && (field === null || TOPIC_COUNT in noted);
    if (effect === "keeps-more") {
      // A voter that only adopts a value which other voters already have asks for no change.
      const isCopy = noted?.[key] === undefined && notes.slots.some((s) => s.values[key] === to);
      return isCopy ? null : { key, from, to, isHold: !isKnown && !isDefault };
    }
    // FirstSettings writes the first value of a setting.
    if (effect === "deletes-more" || !isKnown || (field === null && isDefault)) return null;
    const others = this.#voterNames.filter((other) => other !== name);
    const isAgreed = others.every((other) => findNoted(notes, other)?.[key] === to);
    const isSafe = field !== null || validateSwitchingOff({ [key]: to }, state) === null;
    return isAgreed && isSafe ? { key, from, to, isHold: false } : null;
  }

  /**
   * Proposes a voter's changes, and its notes last. False if the log has refused an entry. The notes are
   * then still old, so this leader or the next one finds the remaining changes again.
   */
  #apply(now: Instant, leadership: Leadership, voter: ChangedVoter): boolean {
    // A topic may inherit from the cluster, so it is compared after the cluster's changes.
    const keys = Object.keys(voter.values);
    for (const key of [...keys.filter(isClusterSetting), ...keys.filter(parseTopicKey)]) {
      const change = this.#findChange(voter, key);
      if (change !== null && !this.#propose(now, leadership, change)) return false;
    }
    return this.#proposeSettings(now, leadership, this.#noteVoter(voter));
  }

  #propose(now: Instant, leadership: Leadership, { key, from, to, isHold }: Change): boolean {
    const { replica, output } = this.#context;
    const field = parseTopicKey(key);
    const setting = describeValue(key, to);
    const hold = isHold
      ? noteHold(key, from)
      : key in this.#notes.held
        ? noteHold(key, null)
        : null;
    if (field === null) {
      if (!this.#proposeSettings(now, leadership, { [key]: to, ...hold })) return false;
    } else {
      const settings = toTopicSetting(field, to);
      const change = { kind: "configure", name: field.topic, partitions: null, settings } as const;
      const fault =
        validateTopicSettings(settings) ?? replica.state.topics.checkTopic(change)?.fault;
      if (fault !== undefined) {
        const facts = { topic: field.topic, fault: JSON.stringify(fault) };
        output.notice("warn", "declared-topic-refused", facts);
        return true;
      }
      const draft = controlDraft({ kind: "topic", change }, 0 as WallMs);
      if (!leadership.propose(now, draft)) return false;
      if (hold !== null) this.#proposeSettings(now, leadership, hold);
    }
    if (isHold) this.#lastOwnIndex = replica.state.end.index;
    if (isHold) output.notice("warn", "setting-held", { setting, why: explainHold(key, from, to) });
    else output.notice("info", "setting-changed", { setting, before: formatValue(key, from) });
    return true;
  }

  #proposeSettings(now: Instant, leadership: Leadership, changes: NoteChanges): boolean {
    return leadership.propose(now, controlDraft({ kind: "settings", changes }, 0 as WallMs));
  }
}

function explainHold(key: string, before: number, value: number): string {
  return (
    `${describeValue(key, value)} replaces ${formatValue(key, before)}, which a command may have chosen; ` +
    `keep it with ${formatCommand(key, value)}, or go back with ${formatCommand(key, before)}`
  );
}
