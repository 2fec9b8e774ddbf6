// Formats the names and payloads of gossip messages for terminals and JSON. Anyone may have sent
// them, so control characters are escaped and cannot change the terminal.

const CONTROL_END = 0x20;
const DELETE = 0x7f;
const CONTROLS_END = 0xa0;

/** UTF-8 as text, everything else as base64. Control characters become \xNN. */
export function shownPayload(payload: Uint8Array): string {
  const text = textOf(payload);
  return text === null ? `base64 ${Buffer.from(payload).toString("base64")}` : shownText(text);
}

export function shownText(text: string): string {
  let shown = "";
  for (const character of text) {
    const code = character.codePointAt(0) ?? 0;
    const isControl = code < CONTROL_END || (code >= DELETE && code < CONTROLS_END);
    shown += isControl ? `\\x${code.toString(16).padStart(2, "0")}` : character;
  }
  return shown;
}

/** For JSON, which escapes control characters itself. */
export function payloadFields(
  payload: Uint8Array,
): { payload: string } | { payloadBase64: string } {
  const text = textOf(payload);
  if (text !== null) return { payload: text };
  return { payloadBase64: Buffer.from(payload).toString("base64") };
}

export function plural(count: number, one: string): string {
  return `${count} ${one}${count === 1 ? "" : "s"}`;
}

function textOf(payload: Uint8Array): string | null {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(payload);
  } catch {
    return null;
  }
}
