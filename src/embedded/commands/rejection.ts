// The error with which a machine refuses a command.

import { brand } from "../../client/brands.ts";

/**
 * Throw it in `apply`, before you change the state. The node goes on, and `submit` rejects with it. A
 * repeat with the same id gets a Rejection with the same message.
 */
export class Rejection extends Error {
  override readonly name: string = "Rejection";
}

brand(Rejection, "Rejection");
