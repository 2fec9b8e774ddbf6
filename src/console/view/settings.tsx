// Configures or deletes a topic. The form sends only what the user has changed: a retention may follow
// the cluster's, and another user may change other settings meanwhile.

import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";

import { call } from "./calls.ts";
import type { SettingTexts, TopicDetails } from "./model.ts";
import { ask, asWarnings, dialogText } from "./text.tsx";
import { Action, Form } from "./widgets.tsx";

type Setting = keyof SettingTexts;

const RETENTION =
  "Records beyond the retention are deleted for good. It no longer follows the cluster's setting.";
const LOCAL = "Records beyond the local time or size move to object storage.";
const FIELDS: Readonly<Record<Setting, { label: string; hint?: string; effect?: string }>> = {
  retention: { label: "Retention time", hint: "7d or unlimited", effect: RETENTION },
  retentionBytes: { label: "Retention size", hint: "10G or unlimited", effect: RETENTION },
  recordBytesMax: { label: "Largest record", hint: "the cluster's" },
  partitions: {
    label: "Partitions",
    effect: "Partitions cannot be removed again, and keys may go to other partitions than before.",
  },
  cleanup: {
    label: "Cleanup",
    effect: "With compact, older values of a key are deleted. With delete, the retention applies.",
  },
  compactAfter: { label: "Compact after", hint: "1h" },
  tombstones: { label: "Keep tombstones", hint: "1d" },
  idempotencyWindow: { label: "Idempotency window", hint: "up to 1d" },
  compression: {
    label: "Compression",
    effect: "It applies to cold records. Every codec is stored as gzip.",
  },
  offload: { label: "Offload", effect: "Records that are in object storage stay readable there." },
  localRetention: { label: "Local time", hint: "the cluster's", effect: LOCAL },
  localRetentionBytes: { label: "Local size", hint: "the cluster's", effect: LOCAL },
};
const SETTINGS = Object.keys(FIELDS) as Setting[];
const CHOICES: Partial<Record<Setting, readonly string[]>> = {
  cleanup: ["delete", "compact", "compact,delete"],
  compression: ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"],
  offload: ["off", "on"],
};

export function Settings({ topic }: { topic: TopicDetails }): VNode {
  const { name, id, warnings } = topic;
  const remove = async (): Promise<string> => {
    const effects = asWarnings(await call("effectsOfDeletion", { kind: "topic", name }));
    const typed = prompt(
      dialogText(...effects, `This deletes the topic ${name} with all its records. Type its name:`),
    );
    if (typed === null) return "";
    if (typed.trim() !== name)
      throw new Error("That is not the topic's name. Nothing was deleted.");
    await call("deleteTopic", { name, id });
    location.hash = "#/";
    return "";
  };
  return (
    <section>
      <header>
        <h2>Settings</h2>
        {id !== 0 && <Action label="Delete topic" isDestructive work={remove} />}
      </header>
      {id === 0 ? (
        <p class="dim">The settings of the nodes apply to this topic, and it cannot be deleted.</p>
      ) : (
        <>
          {warnings.map((warning) => (
            <p role="status">{warning}</p>
          ))}
          <Configure topic={topic} />
        </>
      )}
    </section>
  );
}

/** A poll that began before a change may still bring the old settings, but no later than this. */
const SAVED_MS = 3000;

function Configure({ topic }: { topic: TopicDetails }): VNode {
  const { name, id } = topic;
  const [saved, setSaved] = useState<SettingTexts | null>(null);
  useEffect(() => {
    const timer = setTimeout(() => setSaved(null), SAVED_MS);
    return () => clearTimeout(timer);
  }, [saved]);
  const settings = saved ?? topic.settings;
  const [edits, setEdits] = useState<Partial<SettingTexts>>({});
  const textOf = (setting: Setting) => edits[setting] ?? settings[setting];
  const changed = SETTINGS.filter((setting) => textOf(setting).trim() !== settings[setting]);
  const save = async (): Promise<string> => {
    if (changed.length === 0) return "Nothing has changed.";
    const lines = changed.map((setting) => {
      const [before, after] = [settings[setting], textOf(setting)].map((text) => text || "not set");
      return `${FIELDS[setting].label}: ${before} → ${after}`;
    });
    const effects = new Set(changed.flatMap((setting) => FIELDS[setting].effect ?? []));
    const changes = Object.fromEntries(changed.map((setting) => [setting, textOf(setting).trim()]));
    const losses = asWarnings(await call("effectsOfChange", { name, id, changes }));
    if (!ask(...losses, `Change the topic ${name}?`, lines, ...effects)) return "";
    await call("configureTopic", { name, id, changes });
    // The change is made even if this read fails.
    const read = await call("topic", { name }).catch(() => null);
    setSaved(read?.settings ?? { ...settings, ...changes });
    setEdits({});
    return "Saved.";
  };
  const control = (setting: Setting) => ({
    class: changed.includes(setting) ? "changed" : "",
    value: textOf(setting),
    onInput: ({ currentTarget }: { currentTarget: { value: string } }) =>
      setEdits({ ...edits, [setting]: currentTarget.value }),
  });
  return (
    <Form action="Save changes" submit={save}>
      <div class="fields full">
        {SETTINGS.map((setting) => (
          <label key={setting} for={setting}>
            {FIELDS[setting].label}
            {CHOICES[setting] ? (
              <select id={setting} {...control(setting)}>
                {CHOICES[setting].map((choice) => (
                  <option>{choice}</option>
                ))}
              </select>
            ) : (
              <input id={setting} placeholder={FIELDS[setting].hint} {...control(setting)} />
            )}
          </label>
        ))}
      </div>
    </Form>
  );
}
