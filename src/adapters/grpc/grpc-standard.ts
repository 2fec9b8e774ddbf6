// The standard gRPC services, from libraries: health for probes and load balancers, and reflection
// for tools such as grpcurl. This file defines when a node is alive; service/readiness.ts defines
// when it is ready.

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type {
  MethodDefinition,
  Server,
  ServerDuplexStream,
  UntypedServiceImplementation,
} from "@grpc/grpc-js";
import type { PackageDefinition } from "@grpc/proto-loader";
import type { HealthImplementation } from "grpc-health-check";
import type { NodeStatus } from "../../ports/client-requests.ts";
import { Malformed } from "../../proto/fields.ts";
import { bytes, message, repeated } from "../../proto/message.ts";
import { RPC } from "../../proto/rpcs.ts";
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

const REFLECTION_PATHS = [
  "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo",
  "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo",
] as const;

/** Their methods; each needs a row in the access table. */
export const STANDARD_PATHS = [
  "/grpc.health.v1.Health/Check",
  "/grpc.health.v1.Health/Watch",
  "/grpc.health.v1.Health/List",
  ...REFLECTION_PATHS,
] as const;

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
  readonly #health: HealthImplementation | null;
  readonly #service: Probed;
  readonly #updating: SharedInterval;
  /** What the health service reports, by name. */
  readonly #reported = new Map<string, boolean>();

  constructor(server: Server, service: Probed) {
    this.#service = service;
    this.#health = IS_BUNDLED ? null : addServices(server);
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
    // The library notifies watchers each time, also when nothing has changed.
    if (this.#reported.get(service) === isServing) return;
    this.#reported.set(service, isServing);
    this.#health?.setStatus(service, isServing ? "SERVING" : "NOT_SERVING");
  }

  /** Notifies watchers that the server is about to stop. */
  close(): void {
    this.#updating.stop();
    for (const service of READY_SERVICES) this.#report(service, false);
  }
}

function addServices(server: Server): HealthImplementation {
  const load = createRequire(import.meta.url);
  const checks = load("grpc-health-check") as typeof import("grpc-health-check");
  const health = new checks.HealthImplementation();
  health.addToServer(server);
  for (const path of REFLECTION_PATHS) {
    server.register<unknown, unknown>(
      path,
      (call: Call) => reflectionAt(path).serve(call),
      (response) => reflectionAt(path).responseSerialize(response),
      (request) => reflectionAt(path).requestDeserialize(request),
      "bidi",
    );
  }
  return health;
}

type Call = ServerDuplexStream<unknown, unknown>;
type Method = MethodDefinition<unknown, unknown> & { serve(call: Call): void };

const reflection = new Map<string, Method>();

/** PERF: loading reflection takes a tenth of a start, and most nodes are never asked. */
function reflectionAt(path: string): Method {
  if (reflection.size === 0) {
    const load = createRequire(import.meta.url);
    const { ReflectionService } = load("@grpc/reflection") as typeof import("@grpc/reflection");
    new ReflectionService(ourPackage()).addToServer({
      addService(methods, handlers: UntypedServiceImplementation) {
        for (const [name, method] of Object.entries(methods))
          reflection.set(method.path, { ...method, serve: handlers[name] as Method["serve"] });
      },
    });
  }
  return reflection.get(path) as Method;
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
