// google.rpc.Status with the details that we use, as it travels in the trailer of a failed call.
// src/api/service/fault-status.ts decides what a failure looks like.

import { isFault, type Malformed } from "../../core/base/faults.ts";
import {
  bytes,
  message,
  nested,
  optional,
  type ProtoCodec,
  repeated,
  text,
  textMap,
  uint,
  uint32,
} from "./message.ts";

export type StatusDetail =
  | ({ readonly kind: "localized-message" } & LocalizedMessage)
  | ({ readonly kind: "error-info" } & ErrorInfo)
  | { readonly kind: "retry-info"; readonly retryDelayMs: number };

interface LocalizedMessage {
  readonly locale: string;
  readonly message: string;
}

interface ErrorInfo {
  /** Stable, in upper case with underscores. */
  readonly reason: string;
  readonly domain: string;
  readonly metadata: Readonly<Record<string, string>>;
}

export interface RpcStatus {
  readonly code: number;
  readonly message: string;
  /** Details of other types are left out. */
  readonly details: readonly StatusDetail[];
}

export const STATUS_DETAILS_TRAILER = "grpc-status-details-bin";

const ANY = message<{ type: string; value: Uint8Array }>("google.protobuf.Any", {
  type: text(1),
  value: bytes(2),
});

const STATUS = message<{ code: number; message: string; details: readonly (typeof ANY.empty)[] }>(
  "google.rpc.Status",
  { code: uint(1), message: text(2), details: repeated(nested(3, ANY)) },
);

const LOCALIZED_MESSAGE = message<LocalizedMessage>("google.rpc.LocalizedMessage", {
  locale: text(1),
  message: text(2),
});

const ERROR_INFO = message<ErrorInfo>("google.rpc.ErrorInfo", {
  reason: text(1),
  domain: text(2),
  metadata: textMap(3),
});

const DURATION = message<{ seconds: number; nanos: number }>("google.protobuf.Duration", {
  seconds: uint(1),
  nanos: uint32(2),
});

const RETRY_INFO = message<{ retryDelay: typeof DURATION.empty | null }>("google.rpc.RetryInfo", {
  retryDelay: optional(nested(1, DURATION)),
});

const TYPE_PREFIX = "type.googleapis.com/";

export const rpcStatus: ProtoCodec<RpcStatus> = {
  encode: (status) => STATUS.encode({ ...status, details: status.details.map(packed) }),
  decode: (from) => {
    const status = STATUS.decode(from);
    if (isFault(status)) return status;
    const details: StatusDetail[] = [];
    for (const any of status.details) {
      const detail = unpacked(any);
      if (isFault(detail)) return detail;
      if (detail !== null) details.push(detail);
    }
    return { ...status, details };
  },
};

function packed(detail: StatusDetail): typeof ANY.empty {
  switch (detail.kind) {
    case "localized-message":
      return {
        type: TYPE_PREFIX + LOCALIZED_MESSAGE.name,
        value: LOCALIZED_MESSAGE.encode(detail),
      };
    case "error-info":
      return { type: TYPE_PREFIX + ERROR_INFO.name, value: ERROR_INFO.encode(detail) };
    case "retry-info": {
      const seconds = Math.floor(detail.retryDelayMs / 1000);
      const nanos = Math.floor((detail.retryDelayMs % 1000) * 1e6);
      const value = RETRY_INFO.encode({ retryDelay: { seconds, nanos } });
      return { type: TYPE_PREFIX + RETRY_INFO.name, value };
    }
  }
}

/** Null for a detail of another type. */
function unpacked({ type, value }: typeof ANY.empty): StatusDetail | Malformed | null {
  if (type === TYPE_PREFIX + LOCALIZED_MESSAGE.name) {
    const read = LOCALIZED_MESSAGE.decode(value);
    return isFault(read) ? read : { kind: "localized-message", ...read };
  }
  if (type === TYPE_PREFIX + ERROR_INFO.name) {
    const read = ERROR_INFO.decode(value);
    return isFault(read) ? read : { kind: "error-info", ...read };
  }
  if (type !== TYPE_PREFIX + RETRY_INFO.name) return null;
  const read = RETRY_INFO.decode(value);
  if (isFault(read)) return read;
  const { seconds, nanos } = read.retryDelay ?? DURATION.empty;
  return { kind: "retry-info", retryDelayMs: seconds * 1000 + Math.ceil(nanos / 1e6) };
}
