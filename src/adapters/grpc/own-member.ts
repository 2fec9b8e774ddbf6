// Lets the client of an embedding program append to its own node without gRPC. The service checks the
// request, the cluster and the rights as it does for any other call.

import { decodeAppendInPlace } from "../../api/proto/append-in-place.ts";
import type { OwnMember } from "../../api/proto/cairn-append.ts";
import { RPC } from "../../api/proto/rpcs.ts";
import { Caller, type CallOrigin } from "../../api/service/caller.ts";
import type { LogService } from "../../api/service/log-service.ts";
import { isFault } from "../../core/base/faults.ts";
import { failureOf } from "./grpc-status.ts";

export type { OwnMember };

/** `subject` is that of the client's certificate, or null without TLS. */
export function ownMember(service: LogService, address: string, subject: string | null): OwnMember {
  const method = RPC.Append.path;
  const isSecure = subject !== null;
  const origin: CallOrigin = { method, peer: address, requestId: null, isSecure, span: null };
  return {
    address,
    async append(bytes, cluster) {
      const caller = new Caller(subject, origin);
      const request =
        service.refusalOfCluster(cluster) ??
        service.refusal(caller, method) ??
        decodeAppendInPlace(bytes);
      const answer = isFault(request) ? request : await service.appends.append(caller, request);
      return isFault(answer) ? failureOf(answer) : answer;
    },
  };
}
