/** The manual has the sections from which `eddy init` writes AGENTS.md. */
import { expect, test } from "bun:test";
import { agentsFile } from "../../runtimes/cli/init/agents_file.ts";
import { ROOT } from "../hosts/inside/process.ts";
import { pages } from "../support/pages.ts";
import { scratch } from "../surfaces/cli/process.ts";

test("the manual has a list of rules for handlers, and one for workflows", () => {
  const [, handlers, workflows] = agentsFile(`${ROOT}/docs`).split(/^## /m);
  expect(handlers).toMatch(/^The rules of handlers\n.*\n1\. .*job\.signal/s);
  expect(workflows).toMatch(/^The rules of workflows\n.*\n1\. .*idempotencyKey/s);
});

test("the index leads to every page", () => {
  const text = agentsFile(`${ROOT}/docs`);
  const manual = pages.map(({ path }) => path).filter((path) => !path.endsWith("README.md"));
  expect(manual.filter((path) => !text.includes(`](node_modules/eddy/${path})`))).toEqual([]);
});

test("rules may move to any page of the index, but must not vanish", async () => {
  await using docs = await scratch();
  await Bun.write(docs.file("README.md"), "# Eddy\n\n## Pages\n\n- [A](sub/a.md#more), [B](b.md)\n");
  await Bun.write(docs.file("b.md"), "# Chats\n\n## The rules\n\nOther rules.\n");
  const rules = "1. [Here](#more), [up](../b.md#top), [out](https://example.com/c.md)";
  const page = `# Workflows\n\nNo rule.\n\n## The rules\n\n${rules}\n\n## More\n\nNo rule.\n\n`;
  await Bun.write(docs.file("sub/a.md"), page);
  expect(() => agentsFile(docs.path)).toThrow('has the section "## The rules of handlers"');

  await Bun.write(
    docs.file("sub/a.md"),
    `${page}## The rules of handlers\n\nLast.\n`.replaceAll("\n", "\r\n"),
  );
  const text = agentsFile(docs.path).replaceAll("node_modules/eddy/docs", "DOCS");
  expect(text.slice(text.indexOf("## ")).split("\n\n")).toEqual([
    "## The rules of handlers",
    "Last.",
    "## The rules of workflows",
    "1. [Here](DOCS/sub/a.md#more), [up](DOCS/b.md#top), [out](https://example.com/c.md)",
    "## The manual",
    "### Pages",
    "- [A](DOCS/sub/a.md#more), [B](DOCS/b.md)\n",
  ]);
});
