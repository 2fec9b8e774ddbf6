// The style sheet of the console's page.

/** A table that is too narrow for its columns shows each row as a block of titled cells. */
const CARDS = `
  &, tbody { display: block; }
  thead { display: none; }
  tr { display: flex; flex-wrap: wrap; gap: 2px 14px; padding: 8px 0; border-bottom: 1px solid var(--line); }
  td { display: flex; gap: 5px; padding: 0; border: 0; }
  td:has(> div) { flex-direction: column; gap: 0; }
  td:first-child { flex-basis: 100%; font-weight: 600; }
  td:empty, td:has(> span:empty) { display: none; }
  td::before { content: attr(data-title) / ""; color: var(--dim); font-weight: normal; }
  td > .wrap { min-width: 0; }
`;

export const STYLE: string = `
:root {
  color-scheme: light dark;
  --page: light-dark(#f4f5f7, #0f1216);
  --card: light-dark(#fff, #181c22);
  --line: light-dark(#dde1e6, #2d333b);
  --dim: light-dark(#5c6670, #99a3ad);
  --accent: light-dark(#0b7568, #4fc4b4);
  --bad: light-dark(#b42318, #ff8a80);
}
* { box-sizing: border-box; min-width: 0; }
body { margin: 0; font: 14px/1.45 system-ui, sans-serif; background: var(--page); }
main { display: grid; gap: 12px; max-width: 1400px; margin: auto; padding: 12px; }
h1 { margin: 4px 2px; font-size: 20px; overflow-wrap: anywhere; }
h2 { margin: 0 0 10px; font-size: 15px; }
p { margin: 8px 0; }
a, .good { color: var(--accent); text-decoration: none; }
a:hover { text-decoration: underline; }
code, pre, textarea { font: 13px/1.45 ui-monospace, "DejaVu Sans Mono", monospace; }
dt, dd { line-height: 1.35; }
.dim, th, dt, label, i { color: var(--dim); font-weight: normal; }
.bad, .danger, [role=alert] { color: var(--bad); }
[role=alert] { flex-basis: 100%; margin: 4px 0; white-space: normal; overflow-wrap: anywhere; }
[role=status] { padding: 6px 10px; border-left: 3px solid #d99a00; background: #d99a001a; }
.columns { display: grid; gap: 12px; grid-template-columns: repeat(auto-fit, minmax(min(520px, 100%), 1fr)); }
.stack { display: grid; gap: 12px; align-content: start; }
.finding { margin: 8px 0; padding: 6px 10px; border-left: 3px solid #d99a00; background: #d99a001a; }
.finding.fault { border-color: var(--bad); background: color-mix(in srgb, var(--bad) 10%, transparent); }
.finding summary { cursor: pointer; overflow-wrap: anywhere; }
.finding p { margin-bottom: 2px; }
section { padding: 14px; background: var(--card); border: 1px solid var(--line); border-radius: 8px; }

.table { max-height: 55vh; margin: 8px 0; overflow: auto; }
table { width: 100%; border-collapse: collapse; }
th, td { padding: 6px 8px; text-align: left; white-space: nowrap; border-bottom: 1px solid var(--line); }
th { position: sticky; top: 0; background: var(--card); }
.wrap { white-space: normal; overflow-wrap: anywhere; }
td > .wrap { display: block; min-width: 9ch; }
td .stall { display: block; font-size: 13px; }
.across { grid-column: 1 / -1; }
mark { color: var(--bad); background: color-mix(in srgb, var(--bad) 14%, transparent); border-radius: 3px; }
[role=alert] ~ .loading, [role=alert] ~ * .loading { display: none; }
.old ~ * :is(td, td *) { color: var(--dim); font-style: italic; }
.old ~ .plot, .old ~ * .plot, h2:has(~ .old) > span { opacity: .4; }
.figures { container-type: inline-size; }
.figures th { white-space: normal; vertical-align: bottom; }
@container (width < 600px) { [data-columns=most] table { ${CARDS} } }
@container (width < 470px) { [data-columns=many] table { ${CARDS} } }
@container (width < 400px) { [data-columns=few] table:has(button) { ${CARDS} } }
.number { text-align: right; font-variant-numeric: tabular-nums; }
.plot { display: grid; overflow: hidden; }
.plot > * { grid-area: 1 / 1; }
.plot > p { place-self: center; }
.unseen { visibility: hidden; }

form, .bar { display: flex; flex-wrap: wrap; gap: 8px; align-items: end; }
header { display: flex; flex-wrap: wrap; gap: 8px; margin-bottom: 8px; align-items: start; }
header h2 { flex: 1; margin: 0; }
.bar > span, output { padding: 7px 0; }
output:empty { display: none; }
label { display: grid; }
select { max-width: 100%; }
label.check { display: flex; gap: 6px; align-items: center; padding: 7px 0; }
.wide, .bar > [type=search] { flex: 1 180px; }
.full { flex-basis: 100%; }
.place { width: 260px; max-width: 70vw; }
.footer { margin-top: 8px; }
.fields { display: grid; gap: 8px; grid-template-columns: repeat(auto-fill, minmax(140px, 1fr)); }
input, select, button { font: inherit; }
input:not([type=checkbox]), select, button { height: 34px; }
input, select, button, textarea {
  padding: 6px 10px; color: CanvasText; background: var(--card); border: 1px solid var(--line); border-radius: 6px;
}
textarea { resize: vertical; }
:not(.fields) > label > [type=number] { width: 110px; }
button { cursor: pointer; }
button[aria-disabled=true] { opacity: .5; cursor: default; }
td output { padding: 3px 0; }
output { overflow-wrap: anywhere; }
td button, header button { height: 26px; padding: 0 8px; }
[type=submit], [aria-pressed=true] { color: var(--accent); border-color: var(--accent); }
[aria-pressed=true] { background: color-mix(in srgb, var(--accent) 14%, var(--card)); }
button.danger { color: var(--bad); }
.changed { border-color: var(--accent); outline: 1px solid var(--accent); }

.records { max-height: 75vh; }
.records table { table-layout: fixed; }
.records th.partition { width: 84px; }
.records th.offset { width: 124px; }
.records th.time { width: 204px; }
.records th.key { width: 13%; }
.records:has(.state) th.key { width: 9%; }
.records:has(.state) th.offset { width: 96px; }
.records th.state { width: 200px; }
.records th.size { width: 84px; }
.record { cursor: pointer; }
.record td { padding-block: 4px; overflow: hidden; text-overflow: ellipsis; }
.record:hover, .record.open, .details { background: var(--page); }
.record.open td { border-color: transparent; }
.record button { height: auto; padding: 0; color: var(--accent); background: none; border: 0; }
.record button::after { content: " \\25b8" / ""; }
.record.open button::after { content: " \\25be" / ""; }
.details > td { padding: 4px 12px 12px; white-space: normal; }
.parts { display: flex; flex-wrap: wrap; gap: 8px 20px; margin-top: 10px; align-items: start; }
.parts > * { flex: 1 340px; margin: 0; max-height: 50vh; overflow: auto; }
.parts > pre { padding: 10px; background: var(--card); border: 1px solid var(--line); border-radius: 6px; }
pre, dd { margin: 0; white-space: pre-wrap; overflow-wrap: anywhere; }
dl { display: grid; grid-template-columns: fit-content(40%) 1fr; gap: 2px 12px; align-items: baseline; }
dt { overflow-wrap: anywhere; }
@media (max-width: 1100px) {
  .records:has(.state) :is(th, td):is(.time, .size) { width: 0; padding: 0; font-size: 0; }
}
@media (max-width: 760px) {
  th, td { padding-inline: 4px; }
  /* A phone hides scroll bars, so a box that scrolls would give no sign of its other rows. */
  .table, .records { max-height: none; }
  .records thead { display: none; }
  .records :is(table, tbody, .details, .details > td) { display: block; }
  .record { display: flex; flex-wrap: wrap; gap: 0 8px; padding: 6px 4px; border-bottom: 1px solid var(--line); }
  .record td { padding: 0; border: 0; }
  .records:has(.state) td.time { width: auto; font-size: inherit; }
  .record .partition::before { content: "Part. " / ""; color: var(--dim); }
  .record .offset::before { content: "offset " / ""; color: var(--dim); }
  .record .time { flex: 1 0 45%; text-align: right; }
  .record :is(.size, .key:empty, .state:empty) { display: none; }
  .record .key { flex: 0 1 auto; max-width: 100%; font-weight: 600; }
  .record .value { flex: 1 0 50%; width: 0; }
  .record .error { flex-basis: 100%; }
}
`;
