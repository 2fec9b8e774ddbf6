// The exports of `cairnlog/client`: the client library with all its types.

export * from "../client/client.ts";
