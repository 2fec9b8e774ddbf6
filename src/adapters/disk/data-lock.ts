// Allows one node per data directory: a lock that ends with its process, however that dies. A pid
// file would outlive a kill -9, and then point to whatever process gets the same pid.
//
// The lock is a listening Unix socket: the kernel closes it with its process, and it can tell the
// pid of its holder. There are two of them:
// 1. On Linux, an abstract socket named after the directory's device and inode. It is taken and
//    released atomically, but is visible only within one network namespace.
// 2. Everywhere, a socket file `.lock` in the directory, which every container sees that mounts it.
//    It outlives its process, so a stale one must be replaced. Two starting nodes could both find
//    it stale; then the first socket decides.
// Some file systems have no sockets, and machines that share a directory see neither of them. There
// the holder also renews a lease (lease-file.ts), which is weaker.

import { close, fstat, open } from "node:fs";
import { statfs, unlink } from "node:fs/promises";
import { connect, createServer, type Server } from "node:net";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";

import { howToOwn, whyUnreadable } from "../../terminal/text-file.ts";
import { makeDirectory } from "./durable-files.ts";
import { isLeased, Lease, removeLease } from "./lease-file.ts";

const openAsync = promisify(open);
const closeAsync = promisify(close);

/** A holder that was just killed may take this many attempts to release the lock. */
const ATTEMPTS_MAX = 30;
const RETRY_MS = 50;
const ANSWER_MS_MAX = 500;
const ANSWER_BYTES_MAX = 256;
/** The shortest limit of any system; a longer path would be cut silently. */
const SOCKET_PATH_BYTES_MAX = 103;
const LOCK_FILE = ".lock";
/** The types that Linux reports for NFS, SMB in three versions, 9P, Ceph and FUSE, which includes virtiofs. */
const SHARED_FILE_SYSTEMS = [
  0x6969, 0x517b, 0xff534d42, 0xfe534d42, 0x01021997, 0xc36400, 0x65735546,
];

/** Another process uses the directory. */
export class DataDirectoryInUse extends Error {
  override readonly name = "DataDirectoryInUse";
  readonly directory: string;
  /** Null when the holder does not say. */
  readonly pid: number | null;

  constructor(directory: string, pid: number | null) {
    const holder = pid === null ? "another process" : `the process with pid ${pid}`;
    super(
      `data directory ${directory} is in use by ${holder}: ` +
        "stop it first; only one node or command can use a directory at a time",
    );
    this.directory = directory;
    this.pid = pid;
  }
}

/** The lock belongs to another user, so this one cannot find out whether its holder still runs. */
class ForeignLock extends Error {
  override readonly name = "ForeignLock";

  constructor(directory: string) {
    const file = join(directory, LOCK_FILE);
    super(
      `${file}: ${whyUnreadable(file, { code: "EACCES" })}: make sure that no node of that user still runs; then ${howToOwn(directory)}`,
    );
  }
}

export interface DataLock extends AsyncDisposable {
  /** Why the lock may miss a process in another container or on another machine; null if it cannot. */
  readonly weakness: string | null;
  release(): Promise<void>;
}

/**
 * Creates the directory if it is missing, and locks it. Rejects with DataDirectoryInUse or
 * ForeignLock, or with the system's error if the directory cannot be created or opened. The lock
 * does not keep the process alive.
 */
export async function lockDataDirectory(directory: string): Promise<DataLock> {
  if (process.platform === "win32") {
    throw new Error("a data directory needs Linux or macOS: on Windows, use WSL 2 or a container");
  }
  await makeDirectory(directory);
  await using taking = new AsyncDisposableStack();
  const fd = taking.adopt(await openAsync(directory, "r"), (opened) => closeAsync(opened));
  const weakness = await takeAll(directory, fd, taking);
  const held = taking.move();
  let released: Promise<void> | null = null;
  // A second call must wait for the first one, which `disposeAsync` would not.
  const release = (): Promise<void> => {
    released ??= held.disposeAsync();
    return released;
  };
  return { weakness, release, [Symbol.asyncDispose]: release };
}

type Release = () => Promise<void>;

/** Returns the lock's weakness. */
async function takeAll(
  directory: string,
  fd: number,
  held: AsyncDisposableStack,
): Promise<string | null> {
  const isLinux = process.platform === "linux";
  if (isLinux) {
    const name = `\0cairn-data-${await identityOf(fd)}`;
    held.defer(await taken(directory, name, async () => undefined));
  }
  if (await isLeased(directory)) throw new DataDirectoryInUse(directory, null);
  const lockFile = join(directory, LOCK_FILE);
  // Through the descriptor the path is short, however deep the directory is.
  const path = isLinux ? `/proc/self/fd/${fd}/${LOCK_FILE}` : lockFile;
  if (Buffer.byteLength(path) > SOCKET_PATH_BYTES_MAX) {
    throw new Error(
      `data directory ${directory}: its path is too long for the lock, choose another`,
    );
  }
  try {
    held.defer(await taken(directory, path, () => removeStale(lockFile)));
  } catch (error) {
    if (error instanceof DataDirectoryInUse || error instanceof ForeignLock) throw error;
    return takeLease(directory, held, `${LOCK_FILE} cannot be created (${codeOf(error)})`);
  }
  if (isLinux && SHARED_FILE_SYSTEMS.includes((await statfs(directory)).type >>> 0))
    return takeLease(directory, held, "its file system may be shared between machines");
  await removeLease(directory);
  return null;
}

/** A disk that is full or read-only has no lease either, but must still be opened. */
async function takeLease(
  directory: string,
  held: AsyncDisposableStack,
  why: string,
): Promise<string> {
  const remedy = "make sure that no other container or machine uses it, or use a local disk";
  const lease = await Lease.take(directory).catch(codeOf);
  if (lease === null) throw new DataDirectoryInUse(directory, null);
  if (typeof lease === "string")
    return `the data directory is not locked, because ${why} and a lease cannot be written (${lease}): ${remedy}`;
  held.defer(() => lease.release());
  return `the data directory's lock misses a node that is frozen, because ${why}: ${remedy}`;
}

function codeOf(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? String(error);
}

/** An id that is equal for every path that leads to the directory. */
function identityOf(fd: number): Promise<string> {
  return new Promise((resolve, reject) => {
    fstat(fd, { bigint: true }, (error, { dev, ino }) => {
      if (error === null) resolve(`${dev.toString(16)}-${ino.toString(16)}`);
      else reject(error);
    });
  });
}

/** Listens at `path` once no other process does. */
async function taken(
  directory: string,
  path: string,
  removeDead: () => Promise<void>,
): Promise<Release> {
  for (let attempt = 1; ; attempt++) {
    try {
      const server = await listening(path);
      return () => closed(server);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
    }
    const holder = await ask(path);
    if (holder.kind === "alive") throw new DataDirectoryInUse(directory, holder.pid);
    if (holder.kind === "foreign") throw new ForeignLock(directory);
    if (attempt === ATTEMPTS_MAX) throw new DataDirectoryInUse(directory, null);
    if (holder.kind === "dead") await removeDead();
    await pause(attempt === 1 ? 0 : RETRY_MS);
  }
}

function listening(path: string): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer((asker) => {
      asker.on("error", () => asker.destroy());
      asker.end(`${process.pid}\n`);
    });
    server.once("error", reject);
    server.listen({ path }, () => {
      server.unref();
      resolve(server);
    });
  });
}

type Holder =
  | { readonly kind: "alive"; readonly pid: number | null }
  /** The lock was released between two attempts, or its holder is ending: try again. */
  | { readonly kind: "going" }
  /** No process listens: only the file is left. */
  | { readonly kind: "dead" }
  /** This user may not connect. */
  | { readonly kind: "foreign" };

/** Finds out which process listens at `path`. A stopped process is alive and does not answer. */
function ask(path: string): Promise<Holder> {
  return new Promise((resolve) => {
    let text = "";
    let failure: string | undefined;
    let isSilent = false;
    const socket = connect({ path });
    const timer = setTimeout(() => {
      isSilent = true;
      socket.destroy();
    }, ANSWER_MS_MAX);
    socket.setEncoding("latin1");
    socket.on("data", (part: string) => {
      text += part;
      if (text.length > ANSWER_BYTES_MAX) socket.destroy();
    });
    socket.on("error", (error: NodeJS.ErrnoException) => {
      failure = error.code;
    });
    socket.on("close", () => {
      clearTimeout(timer);
      const pid = /^([1-9]\d{0,9})\n$/.exec(text)?.[1];
      if (failure === "ECONNREFUSED" || failure === "ENOENT") resolve({ kind: "dead" });
      else if (failure === "EACCES") resolve({ kind: "foreign" });
      else if (pid !== undefined) resolve({ kind: "alive", pid: Number(pid) });
      else if (isSilent || text !== "") resolve({ kind: "alive", pid: null });
      else resolve({ kind: "going" });
    });
  });
}

async function removeStale(file: string): Promise<void> {
  try {
    await unlink(file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
  }
}

function closed(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()));
}
