// `cairn console`: serves the console until Ctrl-C.

import { isLoopback } from "../agent/config/member-names.ts";
import { serveConsole } from "../console/server.ts";
import { CommandError, describeError, EXIT } from "../terminal/exit.ts";
import { onStopSignal } from "../terminal/signals.ts";
import { Output, printNote } from "../terminal/terminal.ts";
import { findTarget, withClient } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";

interface ConsoleFlags extends OutputFlags {
  readonly host?: string;
  readonly port?: string;
}

export async function runConsole(flags: ConsoleFlags): Promise<void> {
  const { host = "127.0.0.1", port = "0" } = flags;
  if (host.trim() === "") throw new CommandError("--host: expected an address", EXIT.usage);
  if (!/^\d+$/.test(port) || Number(port) > 65_535) {
    throw new CommandError(`--port: expected 0 to 65535, got "${port}"`, EXIT.usage);
  }
  const target = findTarget(flags);
  if (!isLoopback(host) && target.credentials !== undefined) {
    const why =
      "the console has no TLS, so the network could read your records and use your rights";
    const remedy = "run `cairn console` on your own machine, or forward its port with `ssh -L`";
    throw new CommandError(`--host: ${why}; ${remedy}`, EXIT.usage);
  }
  // A wrong address or certificate is reported here, where it can be corrected.
  await withClient(target, { timeoutMs: 5000 }, (client) => client.servers());
  const { url, close } = await serveConsole(target, Number(port), [], host).catch(
    (error: unknown) => {
      throw new CommandError(describeError(error));
    },
  );
  const stopped = new Promise(onStopSignal);
  const output = new Output();
  await output.line(flags.json === true ? JSON.stringify({ url }) : url);
  await output.flush();
  printNote("Anyone with this address acts with your certificate. Ctrl-C stops the console.");
  if (!isLoopback(host))
    printNote(
      `warning: it listens on ${host} without TLS. Publish its port only to your own machine, as in 127.0.0.1:${new URL(url).port}:${new URL(url).port}`,
    );
  await stopped;
  close();
}
