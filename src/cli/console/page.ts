// The files of the console's page. The browser loads the compiled view and its two libraries as
// modules, so nothing is bundled and nothing comes from a network.

import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";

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

const STYLE = `
:root {
  color-scheme: light dark;
  --card: light-dark(#fff, #181c22);
  --line: light-dark(#dde1e6, #2d333b);
  --dim: light-dark(#5c6670, #99a3ad);
  --accent: light-dark(#0b7568, #4fc4b4);
  --bad: light-dark(#b42318, #ff8a80);
}
* { box-sizing: border-box; min-width: 0; }
body { margin: 0; font: 14px/1.45 system-ui, sans-serif; background: light-dark(#f4f5f7, #0f1216); }
main { display: grid; gap: 12px; max-width: 1200px; margin: auto; padding: 12px; }
h1 { margin: 4px 2px; font-size: 20px; overflow-wrap: anywhere; }
h2 { margin: 0 0 10px; font-size: 15px; }
a, .good, .json { color: var(--accent); text-decoration: none; }
.dim, th, label, i { color: var(--dim); font-weight: normal; }
.bad, [role=alert] { color: var(--bad); flex-basis: 100%; white-space: normal; }
.columns { display: grid; gap: 12px; grid-template-columns: repeat(auto-fit, minmax(min(440px, 100%), 1fr)); }
section { padding: 14px; background: var(--card); border: 1px solid var(--line); border-radius: 8px; }
.table, .records { max-height: 55vh; margin: 8px 0; overflow: auto; }
.plot { overflow: hidden; }
table { width: 100%; border-collapse: collapse; }
th, td { padding: 6px 8px; text-align: left; white-space: nowrap; border-bottom: 1px solid var(--line); }
.number { text-align: right; font-variant-numeric: tabular-nums; }
form, .bar { display: flex; flex-wrap: wrap; gap: 8px; align-items: end; }
label { display: grid; }
.wide { flex: 1 200px; }
input, select, button {
  padding: 6px 10px; font: inherit; background: var(--card); border: 1px solid var(--line); border-radius: 6px;
}
[type=number] { width: 90px; }
button { cursor: pointer; }
[type=submit], [aria-pressed=true] { color: var(--accent); border-color: var(--accent); }
article { display: flex; flex-wrap: wrap; gap: 4px 16px; padding: 8px 0; border-top: 1px solid var(--line); }
article > div { flex: 0 230px; overflow-wrap: anywhere; }
pre { flex: 1 280px; margin: 0; white-space: pre-wrap; overflow-wrap: anywhere; }
`;

/** All files by their paths. No request names a file on the disk. */
export function pageFiles(): ReadonlyMap<string, PageFile> {
  const read = (specifier: string) => readFileSync(new URL(import.meta.resolve(specifier)));
  const script = (specifier: string) => ({ type: "text/javascript", content: read(specifier) });
  const files = new Map<string, PageFile>([
    ["/", { type: "text/html", content: HTML }],
    ["/style.css", { type: "text/css", content: read("uplot/dist/uPlot.min.css") + STYLE }],
  ]);
  for (const [name, module] of Object.entries(LIBRARIES)) files.set(`/lib/${name}`, script(module));
  for (const name of readdirSync(new URL("view", import.meta.url))) {
    if (name.endsWith(".js")) files.set(`/view/${name}`, script(`./view/${name}`));
  }
  return files;
}
