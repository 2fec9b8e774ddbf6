// Calls the console's server, once or repeatedly.

import { useEffect, useState } from "preact/hooks";

import type { Api } from "./model.ts";

type Request<Name extends keyof Api> = Parameters<Api[Name]>[0];
type Answer<Name extends keyof Api> = Awaited<ReturnType<Api[Name]>>;

export const REFRESH_MS = 1000;
/** How long the browser has to begin saving a download. */
const SAVE_MS = 60_000;

/** Moves the token from the address into this origin's storage, so that links do not give it away. */
export function takeToken(): void {
  const [, token, place = "/"] = /^#token=([\w-]+)#?(\/.*)?/.exec(location.hash) ?? [];
  if (token === undefined) return;
  // It replaces the token of the open tabs only once the server has accepted it.
  localStorage.setItem("offered", token);
  history.replaceState(null, "", `#${place}`);
}

export async function call<Name extends Exclude<keyof Api, "download">>(
  name: Name,
  request: Request<Name>,
): Promise<Answer<Name>> {
  return (await post(name, request)).json();
}

export async function download(fileName: string, request: Request<"download">): Promise<void> {
  const response = await post("download", request);
  const blob = await response.blob().catch(() => {
    throw new Error("The download failed. Perhaps one of the records was deleted meanwhile.");
  });
  const href = URL.createObjectURL(blob);
  Object.assign(document.createElement("a"), { href, download: fileName }).click();
  setTimeout(() => URL.revokeObjectURL(href), SAVE_MS);
}

async function post(name: keyof Api, request: object): Promise<Response> {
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

/** The latest answer, and the error of the latest call if it has failed. */
export function usePolled<Name extends Exclude<keyof Api, "download">>(
  name: Name,
  request: Request<Name>,
): [Answer<Name> | null, string] {
  const [state, setState] = useState<[Answer<Name> | null, string]>([null, ""]);
  useEffect(() => {
    let isShown = true;
    void (async () => {
      for (; isShown; await pause(REFRESH_MS)) {
        if (document.hidden) continue;
        await call(name, request).then(
          (answer) => isShown && setState([answer, ""]),
          (error: Error) => isShown && setState(([last]) => [last, error.message]),
        );
      }
    })();
    return () => {
      isShown = false;
    };
  }, [name, JSON.stringify(request)]);
  return state;
}
