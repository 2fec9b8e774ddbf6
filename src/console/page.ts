// The files of the console's page. The browser loads the compiled view and its two libraries as
// modules, so nothing is bundled and nothing comes from a network.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { projectFile } from "../adapters/project-files.ts";
import { STYLE } from "./style.ts";

export interface PageFile {
  readonly type: string;
  readonly content: string | Buffer;
}

const LIBRARIES = {
  preact: "preact",
  "preact/hooks": "preact/hooks",
  "preact/jsx-runtime": "preact/jsx-runtime",
  uplot: "uplot/dist/uPlot.esm.js",
};
const IMPORT_MAP = JSON.stringify({
  imports: Object.fromEntries(Object.keys(LIBRARIES).map((name) => [name, `/lib/${name}`])),
});

export const CONTENT_POLICY: string = [
  "default-src 'self'",
  `script-src 'self' 'sha256-${createHash("sha256").update(IMPORT_MAP).digest("base64")}'`,
  "img-src data:",
  "frame-ancestors 'none'",
].join("; ");

const HTML = `<!doctype html>
<html lang="en">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Cairn</title>
<link rel="icon" href="data:,">
<link rel="stylesheet" href="/style.css">
<script type="importmap">${IMPORT_MAP}</script>
<script type="module" src="/view/app.js"></script>
<body></body>
</html>`;

/** All files by their paths. No request names a file on the disk. */
export function pageFiles(): ReadonlyMap<string, PageFile> {
  const read = (specifier: string) => readFileSync(new URL(import.meta.resolve(specifier)));
  const script = (specifier: string) => ({ type: "text/javascript", content: read(specifier) });
  const files = new Map<string, PageFile>([
    ["/", { type: "text/html", content: HTML }],
    ["/style.css", { type: "text/css", content: read("uplot/dist/uPlot.min.css") + STYLE }],
  ]);
  for (const [name, module] of Object.entries(LIBRARIES)) files.set(`/lib/${name}`, script(module));
  const view = projectFile("dist/src/console/view/");
  for (const name of readdirSync(view)) {
    const { href } = new URL(name, view);
    if (name.endsWith(".js")) files.set(`/view/${name}`, script(href));
  }
  return files;
}
