// A claim is a small object that shows that a cluster is alive. Its name also says for how long that
// cluster needs dead objects, so that a copy with other settings cannot shorten the time.
//
//   WRITER/claims/RANDOM.GRACE-HASH        the log has the nonce RANDOM.GRACE

import type { ListedObject } from "../../ports/object-store.ts";
import type { Task } from "../task.ts";
import type { OffloadSteps } from "./steps.ts";

/** OLD DATA 0.2: its claims name no grace, so they count for its default. */
const OLD_GRACE_MS = 7 * 86_400_000;

export interface ListedClaim extends ListedObject {
  readonly nonce: string;
}

export function claimsFolderOf(writer: string): string {
  return `${writer}/claims/`;
}

export function nonceOf(random: string, graceMs: number): string {
  return `${random}.${graceMs}`;
}

export function namesGrace(nonce: string): boolean {
  return /^\w+\.\d+$/.test(nonce);
}

export function graceOf(nonce: string): number {
  return namesGrace(nonce) ? Number(nonce.split(".")[1]) : OLD_GRACE_MS;
}

export function* listClaims(steps: OffloadSteps, writer: string): Task<ListedClaim[]> {
  const prefix = claimsFolderOf(writer);
  const claims: ListedClaim[] = [];
  for (let token: string | null = null; ;) {
    const page: Page = yield* steps.perform({ kind: "list", prefix, token });
    for (const object of page.objects)
      claims.push({ ...object, nonce: object.name.slice(prefix.length).split("-")[0] as string });
    if (page.next === null) return claims;
    token = page.next;
  }
}

interface Page {
  readonly objects: readonly ListedObject[];
  readonly next: string | null;
}
