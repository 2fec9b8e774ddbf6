// In the run's network, node N is 127.0.0.1N, and the clients are 127.0.0.1.

export type NodeName = `n${number}`;

/** The node that serves a restored backup. */
export const RESTORED: NodeName = "n4";

const FIRST_PORTS = { grpc: 8400, kafka: 9090, metrics: 9460 };
export type Service = keyof typeof FIRST_PORTS;

export function hostOf(node: NodeName): string {
  return `127.0.0.1${node.slice(1)}`;
}

export function portOf(node: NodeName, service: Service): number {
  return FIRST_PORTS[service] + Number(node.slice(1));
}

export function addressOf(node: NodeName, service: Service): string {
  return `${hostOf(node)}:${portOf(node, service)}`;
}
