/**
 * The lists of permissions that the documentation gives for users of a NATS server, read so that a test can
 * grant them.
 *
 * @module
 */
import { pageAt } from "./pages.ts";

const OPERATIONS = ["publish", "subscribe"] as const;

/** The lists: of a queue, and of a source. */
export const WHOLE_BLOCKS: readonly string[] = pageAt("docs/reference/brokers/nats.md")
  .blocks.map(({ body }) => body.trim())
  .filter((body) => body.startsWith("permissions {"));

/** The lists without the long form of the ack subject, which a server uses only with `js_ack_fc_v2`. */
export const BLOCKS: readonly string[] = WHOLE_BLOCKS.map((block) =>
  block.replace(/, "\$JS\.ACK\.\*\.\*\.[^"]+"/, ""),
);

/** The parts of a queue's list. */
export const PART = { enqueue: 0, run: 1, state: 2, maintain: 3, create: 4, manage: 5 } as const;

export interface Entry {
  readonly operation: (typeof OPERATIONS)[number];
  /** Which of the block's comments it stands below, from 0 on. */
  readonly part: number;
  readonly subject: string;
}

/** Returns the permissions of a block, entry by entry. */
export function entriesOf(block: string): readonly Entry[] {
  const comments: string[] = [];
  return OPERATIONS.flatMap((operation) => {
    const list = new RegExp(`${operation} \\{ allow \\[([^\\]]*)\\]`).exec(block)?.[1] ?? "";
    return [...list.matchAll(/# (.*)\n([^#]*)/g)].flatMap(([, comment = "", lines = ""]) => {
      if (!comments.includes(comment)) comments.push(comment);
      const part = comments.indexOf(comment);
      return [...lines.matchAll(/"([^"]+)"/g)].map((match) => ({
        operation,
        part,
        subject: match[1] as string,
      }));
    });
  });
}

/** In the words of the server's configuration. */
export function granted(entries: readonly Entry[]): string {
  const list = (operation: Entry["operation"]) => {
    const subjects = entries.filter((one) => one.operation === operation).map(({ subject }) => subject);
    // An empty list would allow everything.
    return subjects.length === 0 ? 'deny: [">"]' : `allow: ${JSON.stringify(subjects)}`;
  };
  return `permissions: { publish: { ${list("publish")} }, subscribe: { ${list("subscribe")} } }`;
}

/** True if an error names the missing permission that this entry gives. */
export function tellsOf(error: unknown, operation: Entry["operation"], subject: string): boolean {
  const what = operation === "publish" ? "publish" : "subscribe to";
  const told = new RegExp(`permit this user to ${what} (\\S+)\\. Give`).exec(
    String((error as Error | undefined)?.message),
  );
  return told !== null && covers(subject, told[1] as string);
}

/** Whether a subject with wildcards stands for another, wildcards of its own included. */
function covers(pattern: string, subject: string): boolean {
  const tokens = subject.split(".");
  const wanted = pattern.split(".");
  return wanted.every((one, at) =>
    one === ">" ? tokens.length > at : one === "*" ? tokens[at] !== undefined : one === tokens[at],
  );
}
