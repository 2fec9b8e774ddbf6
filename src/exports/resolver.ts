// The exports of `cairnlog/resolver`: targets of the form `cairn:/host:port` for grpc-js.

export * from "../client/resolver.ts";
