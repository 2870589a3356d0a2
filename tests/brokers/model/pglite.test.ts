// needs: release
import { PGlite } from "@electric-sql/pglite";
import { postgresEngine } from "./engines.ts";
import { testAgainstModel } from "./run.ts";

testAgainstModel(() => {
  const database = new PGlite();
  return postgresEngine(database, () => database.close());
}, 12);
