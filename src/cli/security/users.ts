// `cairn users`: edits the file of users that Kafka clients authenticate as.

import { existsSync, statSync } from "node:fs";
import { createInterface } from "node:readline/promises";
import { buffer } from "node:stream/consumers";
import { replaceFiles } from "../../adapters/disk/durable-files.ts";
import { credentialsOf, formatUsers, USER_NAME, type Users } from "../../adapters/kafka/users.ts";
import { readUsers } from "../../agent/security/users-file.ts";
import { ROLE_PREFIX } from "../../api/service/access.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { Output, printNote } from "../../terminal/terminal.ts";
import { decodeText } from "../../terminal/text-file.ts";

export interface UsersFlags {
  readonly file: string;
  readonly json?: boolean;
}

export async function runUsersAdd(name: string, { file }: UsersFlags): Promise<void> {
  if (!USER_NAME.test(name))
    throw new CommandError("a user's name has 1 to 255 letters, digits or _@.:/+=-", EXIT.usage);
  if (name.startsWith(ROLE_PREFIX))
    throw new CommandError(
      `${name} is the name of a role; choose another, and give it the role in the policy`,
      EXIT.usage,
    );
  const credentials = await credentialsOf(await readNewPassword());
  const users = new Map(existsSync(file) ? readUsers(file, "--file") : []);
  const what = users.has(name) ? "changed the password of" : "added";
  await writeUsers(file, users.set(name, credentials));
  printNote(`${what} ${name} in ${file}; every agent needs this file as --kafka-users-file`);
}

export async function runUsersRemove(name: string, { file }: UsersFlags): Promise<void> {
  const users = new Map(readUsers(file, "--file"));
  if (!users.delete(name)) throw new CommandError(`${file} has no user ${name}`);
  await writeUsers(file, users);
  printNote(`removed ${name} from ${file}; if the log has this user too, that password now counts`);
}

export async function runUsersList({ file, json }: UsersFlags): Promise<void> {
  const output = new Output();
  for (const name of readUsers(file, "--file").keys())
    await output.line(json === true ? JSON.stringify({ name }) : name);
  await output.flush();
}

async function writeUsers(file: string, users: Users): Promise<void> {
  // With a stricter mode the agent might not read the file, and a removed user could still log in.
  const mode = existsSync(file) ? statSync(file).mode & 0o777 : 0o600;
  await replaceFiles({ file, content: formatUsers(users), mode }).catch((error: unknown) => {
    throw new CommandError(`--file: cannot write ${file}: ${describeError(error)}`);
  });
}

export async function readNewPassword(): Promise<string> {
  const password = process.stdin.isTTY
    ? await askPassword()
    : decodeText(await buffer(process.stdin), "the password").replace(/\r?\n$/, "");
  if (!/^[^\0\r\n]{1,1024}$/.test(password)) {
    throw new CommandError(
      "expected a password on standard input: one line of 1 to 1024 characters",
      EXIT.usage,
    );
  }
  return password;
}

async function askPassword(): Promise<string> {
  // Without an output, nothing is echoed.
  const lines = createInterface({ input: process.stdin, terminal: true });
  process.stderr.write("Password: ");
  const { value = "" } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  process.stderr.write("\n");
  return value;
}
