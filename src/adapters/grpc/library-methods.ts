// Serves the methods of a library that was written for a grpc-js server, such as health checks. Its
// handlers get the few members of grpc-js's calls that they use.

import { EventEmitter } from "node:events";
import {
  Metadata,
  type MethodDefinition,
  type Server,
  status as Status,
  type StatusObject,
} from "@grpc/grpc-js";
import { STREAM_REFUSED } from "./arrivals.ts";
import type {
  DuplexCall,
  DuplexListener,
  RespondToCall,
  ServedMethod,
  ServedMethods,
  WritableCall,
} from "./grpc-gate.ts";

export interface Library {
  addToServer(server: Pick<Server, "addService">): void;
}

type Failed = Pick<StatusObject, "code" | "details">;
type Handler = (call: object, respond?: (error: Failed | null, response: unknown) => void) => void;
type Method = MethodDefinition<unknown, unknown> & { readonly handle: Handler };

const MALFORMED: Failed = { code: Status.INTERNAL, details: "Error deserializing request" };
const THROWN: Failed = { code: Status.UNKNOWN, details: "Unknown error" };

/** PERF: loading a library takes a tenth of a start, and most nodes are never asked. */
export function libraryMethods(
  kinds: Readonly<Record<string, ServedMethod["kind"]>>,
  load: () => Library,
): ServedMethods {
  let loaded: ReadonlyMap<string, Method> | null = null;
  const served = (path: string, kind: ServedMethod["kind"]): ServedMethod => {
    const method = (): Method => {
      loaded ??= methodsOf(load());
      return loaded.get(path) as Method;
    };
    if (kind === "unary")
      return { kind, serve: (_, request, respond) => serveUnary(method, request.take(), respond) };
    if (kind === "duplex") return { kind, serve: (_, call) => serveRequests(method, call) };
    return { kind, serve: (_, call) => serveStream(method, call) };
  };
  return Object.fromEntries(
    Object.entries(kinds).map(([path, kind]) => [path, served(path, kind)]),
  );
}

function methodsOf(library: Library): ReadonlyMap<string, Method> {
  const byPath = new Map<string, Method>();
  library.addToServer({
    addService(methods, handlers) {
      for (const [name, method] of Object.entries(methods)) {
        const handle = (handlers[name] ?? handlers[method.originalName ?? name]) as Handler;
        byPath.set(method.path, { ...method, handle });
      }
    },
  });
  return byPath;
}

function serveUnary(method: () => Method, bytes: Buffer, respond: RespondToCall): void {
  withRequest(method, bytes, respond, (request) => {
    method().handle({ request }, (error, response) => {
      if (error === null) respond(null, method().responseSerialize(response));
      else respond(statusOf(error));
    });
  });
}

function serveStream(method: () => Method, call: WritableCall): void {
  const write = (response: unknown) => call.write(method().responseSerialize(response));
  const end = (status: StatusObject) => call.end(status);
  withRequest(method, call.request, end, (request) => {
    method().handle({ request, write, on: call.on.bind(call) });
  });
}

function serveRequests(method: () => Method, call: DuplexCall): DuplexListener | null {
  const end = (status: StatusObject) => call.end(status);
  const stream = Object.assign(new EventEmitter(), {
    write: (response: unknown) => {
      if (!call.write(method().responseSerialize(response))) call.pause();
    },
    end: () => call.end(null),
  });
  if (!attempt(() => method().handle(stream), THROWN, end)) return null;
  return {
    request: (bytes) => withRequest(method, bytes, end, (request) => stream.emit("data", request)),
    ended: () => stream.emit("end"),
    drained: () => call.resume(),
    refused: () => end(statusOf(STREAM_REFUSED)),
  };
}

function withRequest(
  method: () => Method,
  bytes: Buffer,
  end: (status: StatusObject) => void,
  run: (request: unknown) => void,
): void {
  let request: unknown;
  const decode = () => {
    request = method().requestDeserialize(bytes);
  };
  if (attempt(decode, MALFORMED, end)) attempt(() => run(request), THROWN, end);
}

/** An exception of a library ends its call, and not the process. False if there was one. */
function attempt(run: () => void, failed: Failed, end: (status: StatusObject) => void): boolean {
  try {
    run();
    return true;
  } catch {
    end(statusOf(failed));
    return false;
  }
}

function statusOf({ code, details }: Failed): StatusObject {
  return { code, details, metadata: new Metadata() };
}
