// Formats the payloads of gossip messages for terminals and JSON.

/** UTF-8 as text, everything else as base64. */
export function shownPayload(payload: Uint8Array): string {
  return textOf(payload) ?? `base64 ${Buffer.from(payload).toString("base64")}`;
}

/** The payload as a field of a JSON object. */
export function payloadFields(
  payload: Uint8Array,
): { payload: string } | { payloadBase64: string } {
  const text = textOf(payload);
  if (text !== null) return { payload: text };
  return { payloadBase64: Buffer.from(payload).toString("base64") };
}

function textOf(payload: Uint8Array): string | null {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(payload);
  } catch {
    return null;
  }
}
