// Compares the tables of src/api/kafka/protocol with the message schemas in Kafka's client library, in
// every version that is served.

import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { beforeAll, describe, expect, test } from "vitest";
import type { Fields } from "../../../../src/api/kafka/protocol/schema.ts";
import { APIS } from "../../../api/kafka/samples.ts";
import { fetchTool } from "../../deploy/tools.ts";
import { useFolder } from "../../e2e/program.ts";

interface SchemaField {
  readonly name: string;
  readonly type: string;
  readonly versions: string;
  readonly nullableVersions?: string;
  readonly default?: unknown;
  readonly tag?: number;
  readonly fields?: readonly SchemaField[];
}

const java = fetchTool("kafka", "java");
const cwd = useFolder();

function includes(range: string | undefined, version: number): boolean {
  const [first = Number.NaN, last = first] = (range ?? "none")
    .replace("+", "-999")
    .split("-")
    .map(Number);
  return version >= first && version <= last;
}

/** Tagged fields are optional. They are not compared. */
function theirs(
  fields: readonly SchemaField[],
  version: number,
  common: readonly SchemaField[] = [],
): unknown[] {
  const typeOf = ({ type, fields }: SchemaField) => {
    const inner = fields ?? common.find(({ name }) => name === type.replace("[]", ""))?.fields;
    return inner ? theirs(inner, version, common) : type;
  };
  return fields
    .filter(({ versions, tag }) => includes(versions, version) && tag === undefined)
    .map((field) => ({
      name: field.name.toLowerCase(),
      type: typeOf(field),
      isNullable: includes(field.nullableVersions, version),
      default:
        field.default === "null"
          ? null
          : Number(`${field.default}` === "true" || field.default) || 0,
    }));
}

function ours(fields: Fields, version: number): unknown[] {
  return Object.entries(fields)
    .filter(([, { rules }]) => version >= rules.since && version <= rules.until)
    .map(([name, { type, rules }]) => {
      const element = type.element?.type;
      const inner = (element ?? type).fields;
      return {
        name: name.toLowerCase(),
        type: inner ? ours(inner, version) : element ? `[]${element.name}` : type.name,
        isNullable: version >= rules.nullableSince,
        default: rules.default === null ? null : Number(rules.default) || 0,
      };
    });
}

describe.skipIf(java === null)("Kafka's schemas", () => {
  beforeAll(() => {
    const jar = readdirSync(`${java}/jars`).find((name) => name.startsWith("kafka-clients"));
    execFileSync("jar", ["xf", `${java}/jars/${jar}`, "common/message"], { cwd });
  });

  test.each(APIS)(
    "$name",
    ({ name, key, versions: [min, max], flexibleSince, request, response }) => {
      for (const [kind, { type }] of Object.entries({ Request: request, Response: response })) {
        const text = readFileSync(`${cwd}/common/message/${name}${kind}.json`, "utf8");
        const json = text.replace(/^\s*\/\/.*$/gm, "");
        // Kafka 4.4 has renamed this field. Names are not on the wire.
        const schema = JSON.parse(
          name === "TxnOffsetCommit"
            ? json.replace("GenerationIdOrMemberEpoch", "GenerationId")
            : json,
        );
        expect(key).toBe(schema.apiKey);
        for (let version = min; version <= max; version++) {
          expect(includes(schema.validVersions, version)).toBe(true);
          expect(version >= (flexibleSince ?? Infinity)).toBe(
            includes(schema.flexibleVersions, version),
          );
          expect(ours(type.fields ?? {}, version), `${kind} ${version}`).toEqual(
            theirs(schema.fields, version, schema.commonStructs),
          );
        }
      }
    },
  );
});
