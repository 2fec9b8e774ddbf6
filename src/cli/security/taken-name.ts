// The refusal of both commands that add a user. A new password locks out the programs that have the old
// one, and the old one cannot be read back.

import { CommandError } from "../../terminal/exit.ts";

export function describeTakenName(name: string): CommandError {
  return new CommandError(
    `the user ${name} exists, and keeps its password: choose another name, or add --replace to change the password`,
  );
}
