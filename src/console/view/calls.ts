// Calls the console's server.

import type { ConsoleApi } from "./model.ts";

export type ConsoleRequest<Name extends keyof ConsoleApi> = Parameters<ConsoleApi[Name]>[0];
export type ConsoleAnswer<Name extends keyof ConsoleApi> = Awaited<ReturnType<ConsoleApi[Name]>>;

export const REFRESH_MS = 1000;
/** How long the browser has to begin saving a download. */
const SAVE_MS = 60_000;
const DOUBLE_CLICK_MS = 1000;

/** The last call of `callOnce` that has succeeded. */
let last: { readonly key: string; readonly untilMs: number; readonly answer: unknown } | undefined;

/** Moves the token from the address into this origin's storage, so that links do not give it away. */
export function takeToken(): void {
  const [, token, place = "/"] = /^#token=([\w-]+)#?(\/.*)?/.exec(location.hash) ?? [];
  if (token === undefined) return;
  // It replaces the token of the open tabs only once the server has accepted it.
  localStorage.setItem("offered", token);
  history.replaceState(null, "", `#${place}`);
}

export async function call<Name extends Exclude<keyof ConsoleApi, "download">>(
  name: Name,
  request: ConsoleRequest<Name>,
): Promise<ConsoleAnswer<Name>> {
  return (await post(name, request)).json();
}

/** Makes a change that has no confirmation. The second click of a double click gets the first one's answer. */
export async function callOnce<Name extends "append" | "createTopic">(
  name: Name,
  request: ConsoleRequest<Name>,
): Promise<ConsoleAnswer<Name>> {
  const key = JSON.stringify([name, request]);
  if (last?.key !== key || performance.now() > last.untilMs)
    last = { key, answer: await call(name, request), untilMs: performance.now() + DOUBLE_CLICK_MS };
  return last.answer as ConsoleAnswer<Name>;
}

export async function download(
  fileName: string,
  request: ConsoleRequest<"download">,
): Promise<void> {
  const response = await post("download", request);
  const blob = await response.blob().catch(() => {
    throw new Error("The download failed. Perhaps one of the records was deleted meanwhile.");
  });
  const href = URL.createObjectURL(blob);
  Object.assign(document.createElement("a"), { href, download: fileName }).click();
  setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
}

async function post(name: keyof ConsoleApi, request: object): Promise<Response> {
  const offered = localStorage.getItem("offered");
  const headers = { authorization: `Bearer ${offered ?? localStorage.getItem("token")}` };
  const body = JSON.stringify(request);
  const response = await fetch(`/api/${name}`, { method: "POST", headers, body }).catch(() => {
    throw new Error(
      "The console has stopped. Start it again, and open the address that it prints.",
    );
  });
  if (offered !== null) {
    if (response.status !== 403) localStorage.setItem("token", offered);
    if (localStorage.getItem("offered") === offered) localStorage.removeItem("offered");
    if (response.status === 403) return post(name, request);
  }
  if (!response.ok) throw new Error(await response.text());
  return response;
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
