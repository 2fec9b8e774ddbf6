// Helpers for the SVG drawings of runs and benchmarks.

// The colours of Okabe and Ito, which colour-blind people can distinguish.
export const COLOURS = [
  "#000000",
  "#0072b2",
  "#d55e00",
  "#009e73",
  "#cc79a7",
  "#e69f00",
  "#56b4e9",
];

export const MIDDLE = 'text-anchor="middle"';
export const END = 'text-anchor="end"';

export interface Sheet {
  readonly title: string;
  readonly width: number;
  readonly height: number;
  /** The position of the title. */
  readonly left: number;
}

/** A complete SVG document with a title and a white background. */
export function documentOf(
  { title, width, height, left }: Sheet,
  drawn: readonly string[],
): string {
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}" ` +
      `height="${height}" font-family="sans-serif" font-size="12" role="img">`,
    `<title>${escaped(title)}</title>`,
    `<rect width="${width}" height="${height}" fill="#ffffff"/>`,
    text(left, 24, title, 'font-size="15" font-weight="bold"'),
    ...drawn,
    "</svg>",
    "",
  ].join("\n");
}

export const round = (value: number): number => Math.round(value * 10) / 10;

export function rule(x1: number, y1: number, x2: number, y2: number): string {
  return `<path d="M${x1} ${y1}L${x2} ${y2}" stroke="#dddddd" fill="none"/>`;
}

export function text(x: number, y: number, words: string, attributes = ""): string {
  return `<text x="${x}" y="${y}" ${attributes}>${escaped(words)}</text>`;
}

export function group(top: number, inside: readonly string[]): string {
  return `<g transform="translate(0 ${top})">\n${inside.join("\n")}\n</g>`;
}

/** Adds a tooltip to shapes. */
export function withTooltip(words: string, ...shapes: readonly string[]): string {
  return `<g><title>${escaped(words)}</title>${shapes.join("")}</g>`;
}

function escaped(words: string): string {
  return words.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
}
