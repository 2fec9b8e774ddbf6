// Node.js's HTTP module. Importing it would read all its exports, and one of them loads undici, which
// takes a tenth of an agent's start.

export const http: typeof import("node:http") = process.getBuiltinModule("node:http");
