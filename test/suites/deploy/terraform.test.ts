// The Terraform files against the schema of the AWS provider. Nothing is created.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { describe, expect, test } from "vitest";
import { parse } from "yaml";

import { cleanEnvironment, useFolder } from "../e2e/program.ts";
import { deployFolder, fetchTool, run } from "./tools.ts";

const programs = fetchTool("conda");
const folder = useFolder();
const terraform = path.join(deployFolder, "terraform");

describe.skipIf(programs === null)("the Terraform files", () => {
  const tofu = (...words: string[]) => {
    const plugins = path.join(path.dirname(programs ?? ""), "plugins");
    const files = readdirSync(plugins, { encoding: "utf8", recursive: true });
    const provider = files.find((file) => path.basename(file).startsWith("terraform-provider-aws"));
    const place = path.join(plugins, path.dirname(provider ?? ""));
    const settings = path.join(folder, "tofu.rc");
    const overrides = `dev_overrides { "hashicorp/aws" = "${place}" }`;
    writeFileSync(settings, `provider_installation {\n${overrides}\n}\n`);
    const env = { ...cleanEnvironment(), TF_CLI_CONFIG_FILE: settings };
    return run(path.join(programs ?? "", "tofu"), words, { cwd: terraform, env });
  };

  test("are formatted", () => {
    expect(tofu("fmt", "-check", "-diff")).toBe("");
  });

  test("are valid", () => {
    expect(JSON.parse(tofu("validate", "-json"))).toMatchObject({ valid: true, error_count: 0 });
  });

  test("prepare the machine with scripts that a shell can read", () => {
    const text = readFileSync(path.join(terraform, "cloud-init.yaml"), "utf8");
    for (const script of parse(text).write_files) run("sh", ["-n"], { input: script.content });
    const image = readFileSync(path.join(deployFolder, "Dockerfile"), "utf8");
    expect(text).toContain(`latest-v${/FROM node:(\d+)/.exec(image)?.[1]}.x`);
  });
});
