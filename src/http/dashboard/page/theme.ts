/**
 * Dark or light. Follows the system until somebody chooses.
 *
 * @module
 */

const KEY = "eddy-theme";
const system = matchMedia("(prefers-color-scheme: dark)");

export function isDark(): boolean {
  const chosen = localStorage.getItem(KEY);
  return chosen === null ? system.matches : chosen === "dark";
}

function apply(): void {
  document.documentElement.dataset.theme = isDark() ? "dark" : "light";
  // For charts, which draw with the colours that they found.
  document.dispatchEvent(new Event("eddy-theme"));
}

export function switchTheme(): void {
  const next = isDark() ? "light" : "dark";
  // The choice of the system needs no memory, and is followed again.
  if ((next === "dark") === system.matches) localStorage.removeItem(KEY);
  else localStorage.setItem(KEY, next);
  apply();
}

system.addEventListener("change", apply);
apply();
