// `cairn users`: edits the file of users that Kafka clients authenticate as.

import { existsSync, statSync } from "node:fs";
import path from "node:path";
import { replaceFiles } from "../../adapters/disk/durable-files.ts";
import { credentialsOf, formatUsers, USER_NAME, type Users } from "../../adapters/kafka/users.ts";
import { readUsers } from "../../agent/security/users-file.ts";
import { ROLE_PREFIX } from "../../api/service/access.ts";
import { CommandError, describeError, EXIT } from "../../terminal/exit.ts";
import { readSecret } from "../../terminal/secret-input.ts";
import { Output, printNote } from "../../terminal/terminal.ts";
import { exactPattern, keepOutOfGit } from "./git-ignore.ts";
import { describeTakenName } from "./taken-name.ts";

export interface UsersFlags {
  readonly file: string;
  readonly json?: boolean;
  readonly replace?: boolean;
}

export async function runUsersAdd(name: string, { file, replace }: UsersFlags): Promise<void> {
  if (!USER_NAME.test(name))
    throw new CommandError("a user's name has 1 to 255 letters, digits or _@.:/+=-", EXIT.usage);
  if (name.startsWith(ROLE_PREFIX))
    throw new CommandError(
      `${name} is the name of a role; choose another, and give it the role in the policy`,
      EXIT.usage,
    );
  const credentials = await credentialsOf(await readSecret("password"));
  const users = new Map(existsSync(file) ? readUsers(file, "--file") : []);
  if (users.has(name) && replace !== true) throw describeTakenName(name);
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
  const isNew = !existsSync(file);
  const mode = isNew ? 0o600 : statSync(file).mode & 0o777;
  try {
    if (isNew) await keepOutOfGit(path.dirname(file), [exactPattern(path.basename(file))]);
    await replaceFiles({ file, content: formatUsers(users), mode });
  } catch (error) {
    throw new CommandError(`--file: cannot write ${file}: ${describeError(error)}`);
  }
}
