// Draws the whole run as one track for each node: who led when, and who was down.

import type { NodeState, RunTimeline } from "../timeline.ts";
import { colourOf } from "./dom.ts";

const TRACK = 11;
/** Room for the names of the tracks; page.css moves the slider by as much. */
const NAMES_WIDTH = 28;

/** Draws the time up to `until` on the canvas. `dpr` is the number of pixels for each CSS pixel. */
export function drawOverview(
  canvas: HTMLCanvasElement,
  timeline: RunTimeline,
  until: number,
): void {
  const context = canvas.getContext("2d");
  if (context === null || until <= 0) return;
  const ratio = window.devicePixelRatio || 1;
  const [width, height] = [canvas.clientWidth, timeline.names.length * (TRACK + 2)];
  canvas.style.height = `${height}px`;
  canvas.width = Math.round(width * ratio);
  canvas.height = Math.round(height * ratio);
  context.scale(ratio, ratio);
  const style = getComputedStyle(canvas);
  const resolve = (colour: string) =>
    colour.startsWith("var(") ? style.getPropertyValue(colour.slice(4, -1)).trim() : colour;
  context.fillStyle = resolve("var(--soft)");
  for (const [place, name] of timeline.names.entries())
    context.fillText(name, 0, place * (TRACK + 2) + TRACK - 2, NAMES_WIDTH - 4);
  const xOf = (at: number) => NAMES_WIDTH + (at / until) * (width - NAMES_WIDTH);
  for (const [place, states] of timeline.states.entries())
    for (let nth = 0; nth < states.length;) {
      const state = states[nth] as NodeState;
      if (state.at > until) break;
      const [colour, part] = lookOf(state);
      do nth++;
      while (
        nth < states.length &&
        lookOf(states[nth] as NodeState).join() === `${colour},${part}`
      );
      const end = Math.min(until, states[nth]?.at ?? until);
      const [from, to] = [xOf(state.at), xOf(end)];
      context.fillStyle = resolve(colour);
      const thick = TRACK * part;
      const top = place * (TRACK + 2) + (TRACK - thick) / 2;
      context.fillRect(from, top, Math.max(0.5, to - from), thick);
    }
}

/** The colour of a state, and how thick its line is. */
function lookOf({ condition, term }: NodeState): readonly [colour: string, part: number] {
  switch (condition) {
    case "leader":
      return [colourOf(term), 1];
    case "candidate":
    case "pre-candidate":
      return ["var(--vote)", 0.6];
    case "down":
    case "lost":
    case "paused":
      return ["var(--bad)", 0.25];
    case "absent":
      return ["var(--faint)", 0];
    default:
      return ["var(--faint)", 0.4];
  }
}
