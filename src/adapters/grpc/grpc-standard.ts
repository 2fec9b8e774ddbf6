// The standard gRPC services, from libraries: health for probes and load balancers, and reflection
// for tools such as grpcurl. This file defines when a node is alive; service/readiness.ts defines
// when it is ready.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type { MethodDefinition, Server } from "@grpc/grpc-js";
import type { PackageDefinition } from "@grpc/proto-loader";
import type { HealthImplementation, ServingStatus } from "grpc-health-check";
import { Malformed } from "../../api/proto/fields.ts";
import { bytes, message, repeated } from "../../api/proto/message.ts";
import { RPC } from "../../api/proto/rpcs.ts";
import type { NodeStatus } from "../../core/ports/client-requests.ts";
import { SharedInterval } from "../shared-interval.ts";

/** The names that a readiness probe may use; "" is the whole server. */
const READY_SERVICES: ReadonlySet<string> = new Set([
  "",
  ...Object.values(RPC).map(({ path }) => path.slice(1, path.lastIndexOf("/"))),
]);
export const LIVENESS_SERVICE = "liveness";

const UPDATE_EVERY_MS = 250;

/**
 * Both libraries read .proto files from their own folders, which a bundle lacks. So a node in a
 * bundled test or program has neither service.
 */
const IS_BUNDLED = !/\/grpc-standard\.(ts|js|cjs)\b/.test(import.meta.url ?? "");

const HEALTH_METHODS = {
  "/grpc.health.v1.Health/Check": "unary",
  "/grpc.health.v1.Health/Watch": "serverStream",
  "/grpc.health.v1.Health/List": "unary",
};
const REFLECTION_METHODS = {
  "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo": "bidi",
  "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": "bidi",
};

/** The standard services' methods; each needs a row in the access table. */
export const STANDARD_PATHS: readonly string[] = Object.keys({
  ...HEALTH_METHODS,
  ...REFLECTION_METHODS,
});

/** Not alive: it will not serve again until it is restarted. */
export function isAlive({ state }: Pick<NodeStatus, "state">): boolean {
  return state !== "poisoned" && state !== "stopped" && state !== "refused";
}

/** What the health service reports. */
export interface Probed {
  /** See service/readiness.ts. */
  readonly isReady: boolean;
  status(): Pick<NodeStatus, "state"> | null;
}

export class StandardServices {
  #health: HealthImplementation | null = null;
  readonly #service: Probed;
  readonly #updating: SharedInterval;
  /** What the health service reports, by name. */
  readonly #reported = new Map<string, ServingStatus>();

  constructor(server: Server, service: Probed) {
    this.#service = service;
    if (!IS_BUNDLED) {
      addLazily(server, HEALTH_METHODS, () => this.#loadHealth());
      addLazily(server, REFLECTION_METHODS, loadReflection);
    }
    this.update();
    this.#updating = new SharedInterval(UPDATE_EVERY_MS, () => this.update());
  }

  /** Notifies watchers of changes. */
  update(): void {
    const status = this.#service.status() ?? { state: "opening" };
    const { isReady } = this.#service;
    for (const service of READY_SERVICES) this.#report(service, isReady);
    this.#report(LIVENESS_SERVICE, isAlive(status));
  }

  #report(service: string, isServing: boolean): void {
    const status = isServing ? "SERVING" : "NOT_SERVING";
    // The library notifies watchers each time, also when nothing has changed.
    if (this.#reported.get(service) === status) return;
    this.#reported.set(service, status);
    this.#health?.setStatus(service, status);
  }

  #loadHealth(): Library {
    const load = createRequire(import.meta.url);
    const checks = load("grpc-health-check") as typeof import("grpc-health-check");
    this.#health = new checks.HealthImplementation(Object.fromEntries(this.#reported));
    return this.#health;
  }

  /** Notifies watchers that the server is about to stop. */
  close(): void {
    this.#updating.stop();
    for (const service of READY_SERVICES) this.#report(service, false);
  }
}

type Serve = (...parameters: unknown[]) => void;
type Method = MethodDefinition<unknown, unknown> & { readonly serve: Serve };

interface Library {
  addToServer(server: Pick<Server, "addService">): void;
}

/** PERF: loading either library takes a tenth of a start, and most nodes are never asked. */
function addLazily(server: Server, kinds: Record<string, string>, load: () => Library): void {
  let methods: ReadonlyMap<string, Method> | null = null;
  for (const [path, kind] of Object.entries(kinds)) {
    const method = (): Method => {
      methods ??= methodsOf(load());
      return methods.get(path) as Method;
    };
    server.register<unknown, unknown>(
      path,
      (...parameters: unknown[]) => method().serve(...parameters),
      (response) => method().responseSerialize(response),
      (request) => method().requestDeserialize(request),
      kind,
    );
  }
}

function methodsOf(library: Library): ReadonlyMap<string, Method> {
  const byPath = new Map<string, Method>();
  library.addToServer({
    addService(methods, handlers) {
      for (const [name, method] of Object.entries(methods)) {
        const serve = (handlers[name] ?? handlers[method.originalName ?? name]) as Serve;
        byPath.set(method.path, { ...method, serve });
      }
    },
  });
  return byPath;
}

function loadReflection(): Library {
  const load = createRequire(import.meta.url);
  const { ReflectionService } = load("@grpc/reflection") as typeof import("@grpc/reflection");
  return new ReflectionService(ourPackage());
}

const DESCRIPTORS = message<{ readonly files: readonly Uint8Array[] }>("FileDescriptorSet", {
  files: repeated(bytes(1)),
});

/** The descriptors that the build has made from all .proto files. */
function ourPackage(): PackageDefinition {
  const isBuilt = !import.meta.url.endsWith(".ts");
  const place = isBuilt ? "../../descriptors.binpb" : "../../../dist/src/descriptors.binpb";
  const decoded = DESCRIPTORS.decode(readFileSync(new URL(place, import.meta.url)));
  if (decoded instanceof Malformed) throw new Error(`descriptors.binpb: ${decoded.what}`);
  const fileDescriptorProtos = decoded.files.map((file) => Buffer.from(file));
  return { all: { format: "Protocol Buffer 3 DescriptorProto", type: {}, fileDescriptorProtos } };
}
