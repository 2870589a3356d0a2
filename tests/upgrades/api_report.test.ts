import { expect, test } from "bun:test";
import { join } from "node:path";
import { parse, render, vanished } from "../../tools/api/surface.ts";
import { NODE } from "../hosts/node/process.ts";

const API = join(import.meta.dir, "../../tools/api");

test("nothing has vanished from the API", async () => {
  const { exitCode, stderr } = await Bun.$`${NODE} --no-warnings ${API}/main.ts --check`.nothrow().quiet();
  expect([stderr.toString(), exitCode]).toEqual(["", 0]);
}, 180_000);

test.each([
  ["849d2178", "70523c1351dfafd106717aca1e0b74d3ad623af0bca5e0a4d755ef9a65bdd04e"],
  ["e183adf3", "11a98d6ed1d7591271c47a7de07ac0799367f6e62f2e92df51c13d6eaa82415f"],
  ["2f20e1ae", "94a15dd005af6b970a1d9b2dcddf0a952e324b2457943498f8f13419f7e66cbb"],
  ["87c04888", "4474494a20834b62ab510c493a9bb30ef69503919752da9a6f20b0f2bdfebe55"],
  ["8cfdef4d", "00968b522212631d8395facf07c4a945f94273cf8ded9b439c4c3388001e64bc"],
  ["23faddf0", "fd6da10aa910e48965ef1813ddad725c991eac8210a35a47062e6a405f408f1c"],
  ["99d39dbd", "8c0320b8c6a3b02c4fce1e53aa3a72b751e61cf8e2980b8bba4c04ec72d8cb51"],
  ["8ee1cb49", "c71065dca2717ae993e4e3259aa41aca6ee8b048a4cf8075c17c7afa42e3b104"],
  ["32f92b50", "804aa4b2dcb182f00b4975dd41805736bcbddec60d20921b1292ef0ab606f2e9"],
  ["db390414", "8aed2188b0b605c09df80a6aedd6f0c1a832722081587416ef86120da20ecb15"],
  ["8689419b", "29f9f2f7b30c2e73671a7646f6c168afc1ae17dadb1f22ab6e0c9390b4890f28"],
])("the report of release %s is unchanged", async (commit, checksum) => {
  const text = await Bun.file(join(API, "reports", `${commit}.txt`)).text();
  expect(Bun.SHA256.hash(text, "hex")).toBe(checksum);
});

test.each([
  ["a lost member", "Job.id: string\nJob.key: string", "Job.id: string", "Job.key: string"],
  ["a lost value", 'State: "a" | "b"', 'State: "a" | "c"', 'State: "b"'],
  ["a result that became a promise", "f(): string", "f(): Promise\nf().then: string", "f(): string"],
  ["another type", "f(): A\nA.x: string", "f(): B\nA.x: string\nB\nB.y: string", "f(): A"],
  ["an addition", "Job.id: string", "Job.id: string\nJob.key: string", ""],
  ["a type that got a name", "f(1).x: string", "f(1): A\nA\nA.x: string", ""],
])("the comparison of %s", (_, before, after, gone) => {
  const entries = (lines: string) => parse(`## eddy\n${lines}`);
  expect(render(vanished(entries(before), entries(after)))).toBe(render(entries(gone)));
});
