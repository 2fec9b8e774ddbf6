// Signals the processes of a command, and makes sure that none of them outlives this process.

import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";

/** Kills the groups of its last input line when the input ends, which even our SIGKILL causes. */
const GUARD =
  'while read -r line; do last=$line; done; for id in $last; do kill -s KILL -- "-$id"; done';

const guarded = new Set<number>();
let guard: ChildProcess | null = null;

function updateGuard(): void {
  if (guard === null) {
    guard = spawn("/bin/sh", ["-c", GUARD], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
    });
    guard.on("error", () => undefined).unref();
    guard.stdin?.on("error", () => undefined);
  }
  guard.stdin?.write(`${[...guarded].join(" ")}\n`);
}

/** The group of a session's leader, and those that its descendants have made, as `timeout` does. */
export class ProcessGroups {
  readonly #ids = new Set<number>();

  constructor(leader: number) {
    this.#add(leader);
  }

  signal(name: "SIGSTOP" | "SIGCONT" | "SIGTERM"): void {
    // A freeze comes first, to be on time. SIGTERM comes last, because it ends the parents.
    if (name === "SIGSTOP") this.#send(name);
    this.discover();
    this.#send(name);
  }

  /** Later calls do nothing, because the system may reuse the ids. */
  kill(): void {
    this.signal("SIGSTOP");
    this.#send("SIGKILL");
    for (const id of this.#ids) this.#remove(id);
  }

  /** Finds the groups of the descendants. Without /proc, only the leader's group is known. */
  discover(): void {
    if (this.#ids.size === 0) return;
    const all = listProcesses();
    const ours = new Set(
      all.filter(({ group, session }) => this.#ids.has(group) || this.#ids.has(session)),
    );
    for (const { pid, group } of ours) {
      if (!this.#ids.has(group)) this.#add(group);
      for (const other of all) if (other.parent === pid) ours.add(other);
    }
  }

  /** The processes of the groups. Without /proc, none. */
  pids(): number[] {
    this.discover();
    return listProcesses().flatMap(({ pid, group }) => (this.#ids.has(group) ? pid : []));
  }

  /** Forgets the groups that have ended, before the system can reuse their ids. */
  prune(): void {
    this.#send(0);
  }

  #send(name: NodeJS.Signals | 0): void {
    for (const id of this.#ids) {
      try {
        process.kill(-id, name);
      } catch {
        this.#remove(id);
      }
    }
  }

  #add(id: number): void {
    // To `kill`, 0 means our own group, and -1 every process.
    if (!(id > 1)) return;
    this.#ids.add(id);
    guarded.add(id);
    updateGuard();
  }

  #remove(id: number): void {
    this.#ids.delete(id);
    guarded.delete(id);
    updateGuard();
  }
}

function listProcesses(): Record<"pid" | "parent" | "group" | "session", number>[] {
  const names = existsSync("/proc/self/stat") ? readdirSync("/proc") : [];
  return names
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => {
      try {
        // "PID (NAME) STATE PARENT GROUP SESSION ...", where NAME may contain anything.
        const stat = readFileSync(`/proc/${name}/stat`, "utf8");
        const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ", 4);
        const [, parent = 0, group = 0, session = 0] = fields.map(Number);
        return { pid: Number(name), parent, group, session };
      } catch {
        // The process has ended.
        return [];
      }
    });
}
