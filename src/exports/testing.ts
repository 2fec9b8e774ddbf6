// The exports of `cairnlog/testing`: a cluster for the tests of an application.

export type { Held, HoldOptions, KafkaProxy } from "../testing/proxy/kafka-proxy.ts";
export type { ProxyPoint } from "../testing/proxy/points.ts";
export { type ClusterOptions, startCluster, type TestCluster } from "../testing/test-cluster.ts";
