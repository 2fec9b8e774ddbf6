// `cairn console`: serves the console until Ctrl-C.

import { serveConsole } from "../console/server.ts";
import { CommandError, describeError, EXIT } from "../terminal/exit.ts";
import { onStopSignal } from "../terminal/signals.ts";
import { Output, printNote } from "../terminal/terminal.ts";
import { findTarget, withClient } from "./connect.ts";
import type { OutputFlags } from "./hints.ts";

export async function runConsole(flags: OutputFlags & { readonly port?: string }): Promise<void> {
  const { port = "0" } = flags;
  if (!/^\d+$/.test(port) || Number(port) > 65_535) {
    throw new CommandError(`--port: expected 0 to 65535, got "${port}"`, EXIT.usage);
  }
  const target = findTarget(flags);
  // A wrong address or certificate is reported here, where it can be corrected.
  await withClient(target, { timeoutMs: 5000 }, (client) => client.servers());
  const { url, close } = await serveConsole(target, Number(port)).catch((error: unknown) => {
    throw new CommandError(describeError(error));
  });
  const stopped = new Promise(onStopSignal);
  const output = new Output();
  await output.line(flags.json === true ? JSON.stringify({ url }) : url);
  await output.flush();
  printNote("Anyone with this address acts with your certificate. Ctrl-C stops the console.");
  await stopped;
  close();
}
