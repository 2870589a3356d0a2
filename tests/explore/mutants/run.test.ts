// needs: redis, nats, postgres, linux
/** Runs a mutant of the core, of an adapter and of the HTTP API. A release runs all mutants. */
import { expect, test } from "bun:test";
import { isInSlice, sized } from "../../support/sized.ts";
import { MUTANTS } from "./list.ts";

const NAMES = sized(
  ["lease-margin", "redis-sends-once", "http-token-needed"],
  MUTANTS.map(({ name }) => name).filter((_, index) => isInSlice(index)),
);

test(
  `${NAMES.length} mutants die`,
  async () => {
    const { stdout, stderr } = await Bun.$`${process.execPath} ${import.meta.dir}/main.ts ${NAMES}`.nothrow();
    expect(`${stdout}${stderr}`).toEndWith(`\n${NAMES.length} of ${NAMES.length} mutants died\n`);
  },
  NAMES.length * 120_000,
);
