// Reads what a TypeScript module exports: each declaration with its comment and its public members.
// It follows re-exports and base types through the source files.

import { readFileSync } from "node:fs";
import path from "node:path";
import { type ESTree, parseSync } from "rolldown/utils";

export interface Documented {
  readonly name: string;
  /** The source text without a body. */
  readonly signature: string;
  /** The doc comment as Markdown; empty if there is none. */
  readonly comment: string;
  readonly file: string;
  readonly line: number;
}

export interface Member extends Documented {
  readonly isMethod: boolean;
}

export interface Declaration extends Documented {
  /** Each overload is a member. Those of base types follow. */
  readonly members: readonly Member[];
}

type Node = ESTree.Node;

const nameOf = (node: Node | null): string =>
  node !== null && "name" in node ? `${node.name}` : "";

class Module {
  readonly #file: string;
  readonly #text: string;
  readonly #parsed: ReturnType<typeof parseSync>;

  constructor(file: string) {
    this.#file = file;
    this.#text = readFileSync(file, "utf8");
    this.#parsed = parseSync(file, this.#text);
  }

  exports(): Declaration[] {
    return this.#parsed.program.body.flatMap((node) => {
      if (node.type === "ExportAllDeclaration") return this.#open(node.source.value).exports();
      if (node.type !== "ExportNamedDeclaration") return [];
      if (node.declaration !== null) return [this.#declaration(node.declaration, node.start)];
      const from = node.source === null ? this : this.#open(node.source.value);
      return node.specifiers.map(({ local, exported }) => {
        const [own, name] = [nameOf(local), nameOf(exported)];
        const found = from.#find(own);
        if (found === null) throw new Error(`${this.#file}: cannot find the declaration of ${own}`);
        return { ...found, name, signature: found.signature.replace(own, name) };
      });
    });
  }

  #open(specifier: string): Module {
    return new Module(path.join(path.dirname(this.#file), specifier));
  }

  /** Returns null for a global name, such as `Error`. */
  #find(name: string): Declaration | null {
    for (const statement of this.#parsed.program.body) {
      const node = statement.type === "ExportNamedDeclaration" ? statement.declaration : statement;
      if (node !== null && "id" in node && nameOf(node.id) === name)
        return this.#declaration(node, statement.start);
      if (node?.type !== "ImportDeclaration") continue;
      const used = node.specifiers.find(({ local }) => local.name === name);
      if (used?.type === "ImportSpecifier")
        return this.#open(node.source.value).#find(nameOf(used.imported));
    }
    return null;
  }

  #declaration(node: Node, start: number): Declaration {
    const described = (id: Node | null, end: number, members: Member[] = []): Declaration => ({
      ...this.#describe(nameOf(id), start, end),
      members,
    });
    if (node.type === "TSTypeAliasDeclaration") return described(node.id, node.end);
    if (node.type === "FunctionDeclaration")
      return described(node.id, node.body?.start ?? node.end);
    if (node.type !== "ClassDeclaration" && node.type !== "TSInterfaceDeclaration")
      throw new Error(`${this.#file}: cannot describe an exported ${node.type}`);
    const bases =
      node.type === "TSInterfaceDeclaration"
        ? node.extends.flatMap((base) => this.#membersOfBase(base))
        : (this.#find(nameOf(node.superClass))?.members ?? []);
    const own = this.#members(node.body.body);
    const inherited = bases.filter(({ name }) => !own.some((member) => member.name === name));
    return described(node.id, node.body.start, [...own, ...inherited]);
  }

  #membersOfBase({ expression, typeArguments }: ESTree.TSInterfaceHeritage): readonly Member[] {
    if (nameOf(expression) !== "Omit") return this.#find(nameOf(expression))?.members ?? [];
    const [base = "", omitted = ""] = (typeArguments?.params ?? []).map(({ start, end }) =>
      this.#text.slice(start, end),
    );
    return this.#find(base)?.members.filter(({ name }) => !omitted.includes(`"${name}"`)) ?? [];
  }

  #members(nodes: readonly Node[]): Member[] {
    const members: Member[] = [];
    for (const node of nodes) {
      if (!("key" in node) || node.key.type === "PrivateIdentifier") continue;
      const name = this.#text.slice(node.key.start, node.key.end);
      const body = node.type === "MethodDefinition" ? node.value.body : null;
      const isBehindOverloads = body !== null && members.at(-1)?.name === name;
      if (name === "constructor" || isBehindOverloads) continue;
      const isMethod = node.type === "MethodDefinition" && node.kind === "method";
      members.push({ ...this.#describe(name, node.start, body?.start ?? node.end), isMethod });
    }
    return members;
  }

  #describe(name: string, start: number, end: number): Documented {
    const last = this.#parsed.comments.filter((each) => each.end <= start).at(-1);
    const isOwn = last?.value.startsWith("*") && this.#text.slice(last.end, start).trim() === "";
    const comment = isOwn ? (last?.value ?? "").replace(/^ *\* ?/gm, "").trim() : "";
    const signature = this.#text
      .slice(start, end)
      .replace(/^get (\w+)\(\)/, "$1")
      .replace(/^(?:(?:export|async|override|readonly) )+|[;\s]+$/g, "");
    const line = this.#text.slice(0, start).split("\n").length;
    return { name, signature, comment, file: this.#file, line };
  }
}

export function exportsOf(file: string): Declaration[] {
  return new Module(file).exports();
}

/** Returns a message for each declaration or public member that has no doc comment. */
export function missingComments(declarations: readonly Declaration[]): string[] {
  const messages = declarations
    .flatMap((declaration) => [declaration, ...declaration.members])
    .filter(({ comment }) => comment === "")
    .map(({ file, line, name }) => `${file}:${line}: ${name} is public, and needs a doc comment`);
  return [...new Set(messages)];
}
