/** Compares the values of `.env` files with those that Bun itself loads. */
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are references of .env files
import { expect, test } from "bun:test";
import { parseEnvFile, variablesOf } from "../../../runtimes/cli/process/env_values.ts";
import { scratch } from "./process.ts";

const SHELL = { SET: "from $the shell", EMPTY: "" };

async function read(...texts: string[]) {
  const files = await Promise.all(texts.map((text, index) => parseEnvFile(`file${index}`, text)));
  const variables = [...variablesOf(files, (name) => SHELL[name])];
  for (const { refusal } of variables) if (refusal !== undefined) throw new Error(refusal);
  return variables;
}

test.each([
  ["H=host\nA=${NONE:-https://${H}:8443}\nB=${H:-${NONE}}/x\nC=${NONE:-${NONE:-$H}}"],
  ["A=${EMPTY:-x}\nB=${SET:-x}\nC=$SET:-x\nSET=${SET:-x}"],
  ["A=a\\$b\nB=$A\nC=5$ $(date) \\${x}\nD='$LATER'\nLATER=1"],
  ['A="1\\n2" # "note"\r\nexport B = \'it "is"\'\r\nC=`a\r\nb`\r\nD: x\r\n# E="'],
  ['A={"a":"b\\n"}\nB="a\\"b"\nC=C:\\new\\\nD=a#b\nE=\nF==a=='],
  ["A=1\nB=$A\nC=$D", "A=2\nD=\\$"],
])("files %# have Bun's values", async (...texts) => {
  await using folder = await scratch(Object.fromEntries(texts.entries()));
  const flags = texts.map((_, index) => `--env-file=${index}`);
  const bun = Bun.spawn([process.execPath, ...flags, "-p", "JSON.stringify(process.env)"], {
    cwd: folder.path,
    env: SHELL,
  });
  const own = Object.fromEntries((await read(...texts)).map(({ name, value }) => [name, value]));
  expect({ ...SHELL, ...own }).toEqual(await new Response(bun.stdout).json());
});

test.each([
  ['A="{"hush":1}"', "quotes that do not enclose"],
  ["A='hush's'", "quotes that do not enclose"],
  ['A="hush\nB="b"', "quotes that do not enclose"],
  ['A="hush', "quotes that do not enclose"],
  ['A="""\nhush\n"""', "quotes that do not enclose"],
  ['A="C:\\hush\\"\nB="b"', "quotes that do not enclose"],
  ['A="C:\\\\hush\\\\new"', "double backslash"],
  ['A="C:\\\\hush\\\\"\nB="b"', "double backslash"],
  ["A=hush\u00a0", "invisible character"],
  ["B=b\n\ufeffA=hush", "invisible character"],
  ["A:\r\nB=hush", "colon, but no value"],
  ["A=${NONE-hush}", "unknown form"],
  ["A=${NONE:-hush", "unknown form"],
  ["A=${A:-hush}", "itself"],
  ["A=$hush\nhush=$SET", "later variable"],
])("%j is refused, without its value", async (text, cause) => {
  const message = await read(text).catch((error) => error.message);
  expect(message).toStartWith("A in file0 ");
  expect(message).toContain(cause);
  expect(message).not.toContain("hush");
});

test("a line that PowerShell has appended in UTF-16 is refused", async () => {
  await expect(read(`A=1\n${Buffer.from("B=2\r\n", "utf16le")}`)).rejects.toThrow("file0 is not UTF-8");
});

test("a value that ends at a # without a space gets a warning", async () => {
  const [cut, ...others] = await read('A=pass#word\nB=b # note#\nC="c#"#note\nD= # note');
  expect(cut.warning).toBe("A in file0 ends at its #. To keep the rest, use quotes");
  expect(others.map(({ warning }) => warning)).toEqual([undefined, undefined, undefined]);
});
