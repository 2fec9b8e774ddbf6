// Converts text to UTF-8 and back.

// The state machines are compiled without the types of Node and browsers, which both have these.
declare const TextEncoder: new () => {
  encode(text: string): Uint8Array;
  encodeInto(text: string, bytes: Uint8Array): { read: number };
};
declare const TextDecoder: new (
  encoding: "utf-8",
  options: { readonly fatal: boolean; readonly ignoreBOM: true },
) => { decode(bytes: Uint8Array): string };

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const lossyDecoder = new TextDecoder("utf-8", { fatal: false, ignoreBOM: true });

/** Unpaired surrogates become U+FFFD. */
export function encodeUtf8(text: string): Uint8Array {
  return maybeAscii(text) ?? encoder.encode(text);
}

/** Writes a text into as many bytes as it has characters. Returns false if it is not ASCII, and needs more. */
export function putAscii(bytes: Uint8Array, text: string): boolean {
  return encoder.encodeInto(text, bytes).read === text.length;
}

/** The length of `encodeUtf8(text)`. */
export function utf8Length(text: string): number {
  for (let at = 0; at < text.length; at++) {
    if (text.charCodeAt(at) >= 0x80) return encoder.encode(text).length;
  }
  return text.length;
}

/**
 * Null if the text is not ASCII. PERF: nearly all names and keys are, and TextEncoder is slow for
 * short ones.
 */
function maybeAscii(text: string): Uint8Array | null {
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code >= 0x80) return null;
    bytes[at] = code;
  }
  return bytes;
}

/** V8 would keep a longer text as a chain of its characters. */
const SHORT_BYTES_MAX = 12;

/** Null for other bytes. PERF: a record may have thousands of headers, and TextDecoder is slow for their names. */
function maybeShortAscii(bytes: Uint8Array): string | null {
  if (bytes.length > SHORT_BYTES_MAX) return null;
  let text = "";
  for (let at = 0; at < bytes.length; at++) {
    const code = bytes[at] as number;
    if (code >= 0x80) return null;
    text += String.fromCharCode(code);
  }
  return text;
}

/** Invalid bytes become U+FFFD. */
export function decodeUtf8Lossy(bytes: Uint8Array): string {
  return maybeShortAscii(bytes) ?? lossyDecoder.decode(bytes);
}

/** Null if the bytes are not valid UTF-8. */
export function decodeUtf8(bytes: Uint8Array): string | null {
  try {
    return maybeShortAscii(bytes) ?? decoder.decode(bytes);
  } catch {
    return null;
  }
}

/** What to say of a file for which `decodeTextFile` returns null. */
export const NOT_UTF8 = "is not text in UTF-8: save it in that encoding";

/** The text without a byte order mark. Null unless it is UTF-8 without zero bytes. */
export function decodeTextFile(bytes: Uint8Array): string | null {
  return bytes.includes(0) ? null : (decodeUtf8(bytes)?.replace(/^\ufeff/, "") ?? null);
}
