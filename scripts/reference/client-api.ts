// Renders docs/reference/client-api.md from the client's exports. Signatures are fenced as `typescript`, because
// the tests run every block that is fenced as `ts`.

import type { Declaration, Member } from "./declarations.ts";
import { code, GENERATED, table } from "./markdown.ts";

/** These come first. The other exports follow by name. */
const MAIN = [
  "connect",
  "CairnClient",
  "Topic",
  "TypedTopic",
  "Table",
  "ConsumerGroup",
  "Transaction",
  "CairnError",
];

const INTRODUCTION = `# Client API

This page lists every export of \`cairnlog/client\` and \`cairnlog-client\`. Your editor shows the same comments.
Read [Client](../build/client.md) first; the examples here continue those of that page.

Besides the [errors](errors.md) that a method names, any call can fail with "malformed" for an invalid argument,
"unauthenticated" or "permission-denied" for missing rights, "cancelled" after its \`signal\`, and "closed" after \`close\`.
During an outage, it fails with a code such as "unreachable" or "deadline-exceeded". Names that end in \`Ms\` are milliseconds.`;

const oneLine = (text: string): string => text.replace(/\/\*\*.*?\*\//gs, "").replace(/\s+/g, " ");
const fenced = (text: string): string => `\`\`\`typescript\n${text}\n\`\`\``;
const link = (name: string, anchor = name): string =>
  `[${code(name)}](#${anchor.toLowerCase().replaceAll(".", "")})`;

/** Links the exported types that these signatures name. */
function typeLinks(signatures: readonly string[], names: readonly string[]): string[] {
  const words = new Set(oneLine(signatures.join(" ")).match(/\b[A-Z]\w+/g));
  const links = [...words].filter((word) => names.includes(word)).map((word) => link(word));
  return links.length === 0 ? [] : [`Types: ${links.join(", ")}.`];
}

function methodBlocks(overloads: readonly Member[], names: readonly string[]): string[] {
  return [
    ...overloads.flatMap(({ signature, comment }) => [
      fenced(signature.replaceAll("\n  ", "\n")),
      comment,
    ]),
    ...typeLinks(
      overloads.map(({ signature }) => signature),
      names,
    ),
  ];
}

function section(
  { name, signature, comment, members }: Declaration,
  all: readonly string[],
): string[] {
  const others = all.filter((each) => each !== name);
  const fields = members.filter(({ isMethod }) => !isMethod);
  const rows = fields.map((field) => [code(oneLine(field.signature)), oneLine(field.comment)]);
  const methods = [...new Set(members.filter(({ isMethod }) => isMethod).map((each) => each.name))];
  const index = methods.map((method) => link(method, `${name}-${method}`)).join(", ");
  return [
    `## ${name}`,
    fenced(signature),
    comment,
    ...(rows.length === 0 ? [] : [table(["member", "meaning"], rows)]),
    ...typeLinks(
      members.length === 0 ? [signature] : fields.map((field) => field.signature),
      others,
    ),
    ...(methods.length === 0 ? [] : [`Methods: ${index}.`]),
    ...methods.flatMap((method) => [
      `### ${name}: ${method}`,
      ...methodBlocks(
        members.filter((each) => each.name === method),
        others,
      ),
    ]),
  ];
}

export function clientApi(declarations: readonly Declaration[]): string {
  const names = declarations.map(({ name }) => name);
  const rest = names.filter((name) => !MAIN.includes(name)).sort();
  const sections = [...MAIN, ...rest]
    .flatMap((name) => declarations.filter((each) => each.name === name))
    .flatMap((declaration) => section(declaration, names));
  const index = `Begin at ${MAIN.map((name) => link(name)).join(", ")}. The other types follow by name.`;
  return `${GENERATED}\n${[INTRODUCTION, index, ...sections].join("\n\n")}\n`;
}
