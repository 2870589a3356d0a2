/**
 * SQLite's "WAL-reset bug" can corrupt a file if two connections write or checkpoint at the same instant.
 *
 * @module
 */
import { type Finding, warning } from "../../kit/core.ts";

const FIRST_FIXED = "3.51.3";
/** The older branches that have the fix, from 3.44.6 and 3.50.7 on. */
const BACKPORTS = /^3\.(?:44\.(?:[6-9]|\d\d)|50\.(?:[7-9]|\d\d))/;

/** Returns a warning if this version of SQLite has the bug. */
export function checkWalBug(version: string): Finding[] {
  if (version.localeCompare(FIRST_FIXED, "en", { numeric: true }) >= 0 || BACKPORTS.test(version)) return [];
  return [
    warning(
      "version",
      `SQLite ${version} can corrupt the file if two connections write at once (the WAL-reset bug)`,
      `Use SQLite ${FIRST_FIXED} or later, as in Bun 1.3.14, Deno 2.9.1 and Node 26. On macOS, Bun uses the system's SQLite`,
    ),
  ];
}
