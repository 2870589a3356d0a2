/**
 * The guards of the Postgres adapter.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";

const REFS = ["tests/brokers/postgres/refs.test.ts"];

export const POSTGRES: readonly Mutant[] = [
  {
    name: "postgres-ref-of-own-queue",
    loses: "a ref names no job of another queue",
    file: "adapters/postgres/sql/refs.ts",
    search: "(j).queue = _queue.n and ",
    replace: "",
    tests: ["tests/brokers/postgres/conformance.test.ts"],
  },
  {
    name: "postgres-refs-wait-without-locks",
    loses: "a change by refs does not deadlock with a worker",
    file: "adapters/postgres/sql/refs.ts",
    search: "    if _changed = '{}' then",
    replace: "    if true then",
    tests: REFS,
  },
  {
    name: "postgres-refs-after-a-locked-job",
    loses: "a change by refs goes on after a job that was locked",
    file: "adapters/postgres/sql/refs.ts",
    search: "_read := _listed.n - 1;",
    replace: "",
    tests: REFS,
  },
];
