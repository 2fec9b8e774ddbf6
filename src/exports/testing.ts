// The exports of `cairnlog/testing`: a cluster for the tests of an application.

export { type ClusterOptions, startCluster, type TestCluster } from "../testing/test-cluster.ts";
