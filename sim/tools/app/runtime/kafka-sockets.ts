// Connects an unmodified kafkajs to the brokers of the simulated nodes. The sockets have only what
// kafkajs uses of a real one.

import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import type { ProgramEnvironment } from "../../../programs/program-host.ts";
import { type ChannelParts, SimConnection } from "../../../programs/sim-channel.ts";
import { CURRENT } from "../process.ts";

/** Options for `new Kafka`. */
export interface KafkaOptions {
  readonly brokers: string[];
  socketFactory(target: { host: string; port: number; onConnect: () => void }): Socket;
  /** Puts the warnings and errors of kafkajs into the story. */
  logCreator(
    level?: number,
  ): (entry: { level: number; log: { message: string; error?: unknown } }) => void;
}

/** `logLevel.WARN` of kafkajs. */
const WARN = 2;

export function kafkaOptionsOf(
  { partsFor }: ProgramEnvironment,
  brokers: readonly string[],
  warned: (text: string) => void,
): KafkaOptions {
  return {
    logCreator:
      () =>
      ({ level, log: { message, error } }) => {
        if (level <= WARN) warned(`kafkajs: ${message}${error === undefined ? "" : `: ${error}`}`);
      },
    brokers: [...brokers],
    socketFactory: ({ host, port, onConnect }) =>
      dial(partsFor(`${host}:${port}`, CURRENT.getStore()), onConnect) as unknown as Socket,
  };
}

function dial(parts: ChannelParts, onConnect: () => void): EventEmitter {
  let isOpen = true;
  const socket = Object.assign(new EventEmitter(), {
    write: (bytes: Buffer) => {
      const apiKey = bytes.readInt16BE(4);
      wire?.send("server", () => broker?.received(bytes), apiKey);
    },
    unref: () => undefined,
    end: () => {
      if (isOpen) wire?.close(() => broker?.close());
      isOpen = false;
    },
  });
  const fail = (code: string): void => {
    if (!isOpen) return;
    socket.end();
    socket.emit("error", Object.assign(new Error(code), { code }));
  };
  const toClient = (task: () => void) => wire?.send("client", () => isOpen && task());
  const service = parts.findService();
  const wire: SimConnection | null =
    service && new SimConnection(service, parts, () => fail("ECONNRESET"));
  const broker = service?.broker.accept(
    { host: "client", port: 0, subject: "root" },
    {
      write: (chunks) => {
        const bytes = Buffer.concat(chunks);
        toClient(() => socket.emit("data", bytes));
        return true;
      },
      setPaused: () => undefined,
      close: () => toClient(() => socket.emit("end")),
    },
  );
  if (wire === null) setTimeout(() => fail("ECONNREFUSED"), 1);
  else wire.send("server", () => toClient(onConnect));
  return socket;
}
