/**
 * The texts of the dashboard's files.
 *
 * @module
 */
import { ICON, NOTICES, OPENAPI, PAGE, SCRIPT, STYLE } from "./assets.ts";
import type { FileName } from "./routes.ts";

export const FILES: Readonly<Record<FileName, string>> = {
  "page.txt": PAGE,
  "main.js": SCRIPT,
  "style.css": STYLE,
  "icon.svg": ICON,
  "licenses.txt": NOTICES,
  "openapi.json": OPENAPI,
};
