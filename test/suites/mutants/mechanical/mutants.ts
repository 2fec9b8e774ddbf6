// Lists the mechanical mutants of a compiled file: those of Stryker's operators, and removed calls and
// assignments. It leaves out what no checker should notice, such as texts, assertions and metrics.

import { parse, parseExpression } from "@babel/parser";
import type { Node } from "@babel/types";
import { Instrumenter } from "@stryker-mutator/instrumenter";

export type Span = readonly [start: number, end: number];

/** How a switch can stand in for the code. See switches.ts. */
export type Form =
  | { readonly kind: "statement" | "constant" | "expression" }
  | { readonly kind: "case"; readonly bodyStart: number }
  | { readonly kind: "binary"; readonly signs: readonly string[]; readonly sides: readonly Span[] };

export interface Change {
  readonly start: number;
  readonly end: number;
  /** In the compiled file, from 0. */
  readonly line: number;
  readonly column: number;
  readonly from: string;
  readonly to: string;
  readonly form: Form;
  /** The code has no effects, so a switch can evaluate both versions. */
  readonly isPure: boolean;
}

const OPERATORS = new Set([
  "ArithmeticOperator",
  "AssignmentOperator",
  "BlockStatement",
  "BooleanLiteral",
  "ConditionalExpression",
  "EqualityOperator",
  "LogicalOperator",
  "MethodExpression",
  "UnaryOperator",
  "UpdateOperator",
]);
const LEFT_OUT_NAMES =
  /^(assert\w*|unreachable|notice|status|metrics|describe\w*|check|checkBounds)$/;
const EFFECTS = /^(Call|OptionalCall|New|Assignment|Update|Await|Yield|TaggedTemplate)Expression$/;
const REMOVABLE = /^(Call|OptionalCall|Assignment|Update)Expression$/;
const SILENT = { debug() {}, info() {}, warn() {}, isDebugEnabled: () => false };

export async function changesIn(file: string, text: string): Promise<Change[]> {
  const sites = sitesOf(text);
  // Stryker lists ignored mutants, but does not place them. Its switches allow only one at a time.
  const ignorers = [{ shouldIgnore: () => "only listed" }];
  const { mutants } = await new Instrumenter(SILENT as never).instrument(
    [{ name: file, content: text, mutate: true }],
    { plugins: null, excludedMutations: [], ignorers, legacyDecorators: false },
  );
  const changes = mutants.flatMap(({ location: { start, end }, mutatorName, replacement }) => {
    const node = sites.get(`${start.line}:${start.column}-${end.line}:${end.column}`);
    const isUsable = node !== undefined && node.type !== "ForStatement";
    return isUsable && OPERATORS.has(mutatorName) ? changeOf(text, node, replacement) : [];
  });
  for (const node of sites.values()) {
    if (node.type === "ExpressionStatement" && REMOVABLE.test(node.expression.type))
      changes.push(changeOf(text, node, ""));
  }
  return changes;
}

/** The nodes that may change, by position: no whole body of a function, and nothing that runs at load. */
function sitesOf(text: string): Map<string, Node> {
  const sites = new Map<string, Node>();
  const visit = (node: Node, isBody: boolean, isInFunction: boolean): void => {
    if (isLeftOut(node) || node.loc == null) return;
    const { start, end } = node.loc;
    const position = `${start.line - 1}:${start.column}-${end.line - 1}:${end.column}`;
    if (isInFunction && !isBody) sites.set(position, node);
    const isField = /^Class.*Property$/.test(node.type) && !("static" in node && node.static);
    const isInside = isInFunction || isFunction(node) || isField;
    for (const child of childrenOf(node))
      visit(child, isFunction(node) && child.type === "BlockStatement", isInside);
  };
  visit(parse(text, { sourceType: "module", attachComment: false }).program, false, false);
  return sites;
}

function changeOf(text: string, node: Node, to: string): Change {
  const [start, end] = spanOf(node);
  const { line = 1, column = 0 } = node.loc?.start ?? {};
  const form = formOf(node, to);
  const isRemoved = form.kind === "statement" || form.kind === "case";
  const texts = { from: text.slice(start, end), to: isRemoved ? "(removed)" : to };
  return { start, end, line: line - 1, column, ...texts, form, isPure: isPure(node) };
}

function formOf(node: Node, to: string): Form {
  if (node.type === "SwitchCase")
    return { kind: "case", bodyStart: node.consequent[0]?.start ?? 0 };
  if (node.type.endsWith("Statement")) return { kind: "statement" };
  if (to === "true" || to === "false") return { kind: "constant" };
  if (node.type !== "BinaryExpression") return { kind: "expression" };
  const other = parseExpression(to, { errorRecovery: true, allowYieldOutsideFunction: true });
  if (other.type !== "BinaryExpression") return { kind: "expression" };
  const sides = [spanOf(node.left), spanOf(node.right)];
  return { kind: "binary", signs: [node.operator, other.operator], sides };
}

function isLeftOut(node: Node): boolean {
  switch (node.type) {
    case "TemplateLiteral":
      return true;
    case "ExpressionStatement":
      return isLeftOut(node.expression);
    case "NewExpression":
      return nameOf(node.callee).endsWith("Error");
    case "CallExpression":
    case "OptionalCallExpression":
      return LEFT_OUT_NAMES.test(nameOf(node.callee));
    case "BlockStatement":
      return node.body.every(isLeftOut);
    default:
      return isFunction(node) && LEFT_OUT_NAMES.test(nameOf(node));
  }
}

export function nameOf(node: Node | null | undefined): string {
  if (node == null) return "";
  if (node.type === "Identifier") return node.name;
  if ("property" in node) return nameOf(node.property);
  if ("key" in node) return nameOf(node.key);
  return "id" in node ? nameOf(node.id) : "";
}

function isPure(node: Node): boolean {
  const isDelete = node.type === "UnaryExpression" && node.operator === "delete";
  return !isDelete && !EFFECTS.test(node.type) && childrenOf(node).every(isPure);
}

function isFunction({ type }: Node): boolean {
  return /Function|Method$/.test(type);
}

function childrenOf(node: Node): Node[] {
  const values: unknown[] = Object.values(node).flat();
  return values.filter((value): value is Node => typeof (value as Node | null)?.type === "string");
}

export function spanOf({ start, end }: Node): Span {
  return [start ?? 0, end ?? 0];
}
