// Reads the file of users with passwords, for the agent and for `cairn users`.

import { parseUsers, type Users } from "../../adapters/kafka/users.ts";
import { CommandError, EXIT } from "../../terminal/exit.ts";
import { readText } from "../../terminal/text-file.ts";

/** Throws a CommandError that begins with `setting`. */
export function readUsers(file: string, setting: string): Users {
  const users = parseUsers(readText(file, setting));
  if (typeof users === "string")
    throw new CommandError(`${setting}: ${file}: ${users}`, EXIT.usage);
  return users;
}
