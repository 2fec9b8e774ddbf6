// Messages of a gRPC stream as HTTP/2 carries them, one after another in one buffer. A write for
// each small message would cost more than the message.

/** In front of each message: whether it is compressed, and its length. */
export const MESSAGE_HEADER_BYTES = 5;

export class FramedMessages {
  readonly bytes: Buffer;
  readonly count: number;

  constructor(bytes: Buffer, count: number) {
    this.bytes = bytes;
    this.count = count;
  }

  /** A buffer with one message behind room for its header. */
  static single(bytes: Buffer): FramedMessages {
    putMessageHeader(bytes, 0, bytes.length - MESSAGE_HEADER_BYTES);
    return new FramedMessages(bytes, 1);
  }

  /** The messages without their headers, as views. */
  apart(): Buffer[] {
    const messages: Buffer[] = [];
    for (let at = 0; at < this.bytes.length;) {
      const begin = at + MESSAGE_HEADER_BYTES;
      at = begin + this.bytes.readUInt32BE(at + 1);
      messages.push(this.bytes.subarray(begin, at));
    }
    return messages;
  }
}

/** Returns where the message of this length begins. */
export function putMessageHeader(bytes: Buffer, at: number, length: number): number {
  bytes[at] = 0;
  return bytes.writeUInt32BE(length, at + 1);
}

/** Copies short messages into one buffer, each behind its header. */
export function frameAll(messages: readonly Buffer[]): Buffer {
  let length = 0;
  for (const message of messages) length += MESSAGE_HEADER_BYTES + message.length;
  const bytes = Buffer.allocUnsafe(length);
  let at = 0;
  for (const message of messages) {
    at = putMessageHeader(bytes, at, message.length);
    bytes.set(message, at);
    at += message.length;
  }
  return bytes;
}

/** Longer messages are not copied to join them with others. */
const LONG_MESSAGE_BYTES = 16 * 1024;

/** The buffers to write for these messages, in order. */
export function partsOf(messages: readonly (Buffer | FramedMessages)[]): Buffer[] {
  const parts: Buffer[] = [];
  const short: Buffer[] = [];
  const join = (): void => {
    if (short.length > 0) parts.push(frameAll(short.splice(0)));
  };
  for (const message of messages) {
    if (message instanceof FramedMessages) {
      join();
      parts.push(message.bytes);
    } else if (message.length >= LONG_MESSAGE_BYTES) {
      join();
      parts.push(headerOf(message), message);
    } else short.push(message);
  }
  join();
  return parts;
}

function headerOf(message: Buffer): Buffer {
  const header = Buffer.allocUnsafe(MESSAGE_HEADER_BYTES);
  putMessageHeader(header, 0, message.length);
  return header;
}
