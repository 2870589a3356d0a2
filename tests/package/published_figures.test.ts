/** Each figure stands once, in figures.md. The README repeats the bold ones, and other pages link to them. */
import { describe, expect, test } from "bun:test";
import { type Page, pageAt, pages } from "../support/pages.ts";

const README = pageAt("README.md");
const FIGURES = pageAt("docs/reference/figures.md");

/** Pairs the case of each README row with its place, which is "heading: line" or "heading: line: column". */
const PLACES: readonly (readonly [inReadme: RegExp, inFigures: RegExp])[] = [
  [/^Calls of .* on Workers/, /^Slow calls on Workers: .*: jobs a minute$/],
  [/^Another queue's job/, /^Slow calls on Workers: .*: a mail's median wait$/],
  [/^A drain's .* slots/, /^Busy slots: A drain/],
  [/^A backlog .* local Redis/, /^Beside other queues: .*a backlog \| BullMQ/],
  [/^From enqueue to result.* away/, /^Beside other queues: .*from enqueue to result, .* away \| BullMQ/],
  [/^From enqueue to result.* local/, /^Beside other queues: .*from enqueue to result, local \| BullMQ/],
  [/three empty steps.* away/, /^Beside other queues: .*three steps, .* away \| DBOS/],
  [/children in turn.* local/, /^Beside other queues: .*children in turn, local \| DBOS/],
  [/cold start/, /^A cold start: .*: Eddy ÷ bare$/],
];

const cellsOf = (line: string) => (line.match(/(?<=\|)[^|]*(?=\|)/g) ?? []).map((cell) => cell.trim());
const numbersIn = (text: string) => text.match(/\d+(?:[.,]\d+)*/g) ?? [];

/** Returns a page's paragraphs, list items and table rows, each with its heading and its table's columns. */
function passagesOf({ text }: Page) {
  let heading = "";
  const blocks = text.replace(/^```[\s\S]*?^```$/gm, "").split("\n\n");
  return blocks.flatMap((block) => {
    heading = /^#+ (.+)/.exec(block)?.[1] ?? heading;
    const passages = block.replace(/ +/g, " ").split(/\n(?=\||- )/);
    const columns = cellsOf(passages[0] ?? "");
    return passages.map((text) => ({ heading, columns, text }));
  });
}

const readmeRows = passagesOf(README)
  .filter(({ heading, text }) => heading === "Figures" && /^\|.*\d/.test(text))
  .map(({ text }) => cellsOf(text));

describe("the README's figures", () => {
  const passages = passagesOf(FIGURES);
  const boldFigures = passages.flatMap(({ heading, columns, text }) =>
    [...text.matchAll(/\*\*(\d[^*]*)\*\*/g)].map(([bold, figure = ""]) => {
      const column = columns[cellsOf(text).indexOf(bold)];
      const prose = passages.filter((one) => one.heading === heading && !one.text.startsWith("|"));
      return {
        figure,
        place: [heading, text, column].filter(Boolean).join(": "),
        method: [text, ...prose.map((one) => one.text)].join(" "),
      };
    }),
  );

  test("are as many as the bold ones in figures.md", () => {
    expect(readmeRows).toHaveLength(PLACES.length);
    expect(boldFigures).toHaveLength(PLACES.length);
  });

  for (const [inReadme, inFigures] of PLACES) {
    test(`agree with figures.md: ${inReadme.source}`, () => {
      const rows = readmeRows.filter(([what = ""]) => inReadme.test(what));
      const found = boldFigures.filter(({ place }) => inFigures.test(place));
      expect(rows).toHaveLength(1);
      expect(found).toHaveLength(1);
      const [[what = "", stated = ""] = []] = rows;
      const [{ figure = "", method = "" } = {}] = found;
      expect(stated).toContain(figure);
      expect(numbersIn(stated)).toEqual(numbersIn(figure));
      expect(numbersIn(method)).toEqual(expect.arrayContaining(numbersIn(what)));
    });
  }
});

test("no other page states a ratio to a peer", () => {
  const peer =
    /BullMQ|bunqueue|graphile|pg-boss|DBOS|OpenWorkflow|River|Inngest|Trigger\.dev|Hatchet|QStash|(Cloudflare|Vercel|Upstash) (Queues|Workflow)|bare (Worker|`nats)|own client/;
  const ratio =
    /\w times (as|the|faster|slower|more|less|fewer|cheaper)\b|\d ?[×x](?!\w)|\b(twice|half|a \w+(th|rd)) (as|the|of the)\b|% (faster|slower|more|less|fewer|cheaper|of)\b/;
  const ratiosIn = (page: Page) =>
    passagesOf(page)
      .filter(({ heading, columns, text }) => peer.test(`${heading} ${columns} ${text}`) && ratio.test(text))
      .map(({ text }) => `${page.path}: ${text}`);

  // The README's rows prove that the patterns find ratios.
  expect(ratiosIn(README)).toHaveLength(readmeRows.filter((row) => peer.test(`${row}`)).length);
  expect(pages.filter((page) => page !== README && page !== FIGURES).flatMap(ratiosIn)).toEqual([]);
});
