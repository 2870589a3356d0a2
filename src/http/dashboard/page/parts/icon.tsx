/**
 * Icons. Each is a line in a square of 16.
 *
 * @module
 */
import type { JSX } from "preact";

const PATHS = {
  pause: "M5.5 3.5v9M10.5 3.5v9",
  play: "M5 3.2v9.6L12.5 8z",
  again: "M13 8a5 5 0 1 1-1.6-3.7M13 2.5v2.8h-2.8",
  remove: "M3 4.5h10M6.5 4.5V3h3v1.5M4.5 4.5l.6 8.5h5.8l.6-8.5",
  search: "M7 11.5a4.5 4.5 0 1 1 0-9a4.5 4.5 0 0 1 0 9zM10.3 10.3L13.5 13.5",
  sun: "M8 10.8a2.8 2.8 0 1 0 0-5.6a2.8 2.8 0 0 0 0 5.6zM8 1.5v1.3M8 13.2v1.3M1.5 8h1.3M13.2 8h1.3M3.4 3.4l.9.9M11.7 11.7l.9.9M3.4 12.6l.9-.9M11.7 4.3l.9-.9",
  moon: "M13 9.6A5.5 5.5 0 0 1 6.4 3a5.5 5.5 0 1 0 6.6 6.6z",
  leave: "M9.5 3H4v10h5.5M7.5 8h6M11.2 5.5L13.7 8l-2.5 2.5",
  right: "M6 3.5L10.5 8L6 12.5",
  cross: "M4 4l8 8M12 4l-8 8",
  alert: "M8 2.2l6.3 11.3H1.7zM8 6.5v3M8 11.5v.01",
  limit: "M2.5 11.5a5.5 5.5 0 0 1 11 0M8 11.5l2.5-4",
  bolt: "M8.8 1.8L3.5 9H8l-.8 5.2L12.5 7H8z",
  step: "M5.5 4.5L2 8l3.5 3.5M10.5 4.5L14 8l-3.5 3.5",
  send: "M13.5 2.5l-11 4L7 9l2.5 4.5zM13.5 2.5L7 9",
  child: "M4 2.5V8a2 2 0 0 0 2 2h7M10.5 7.5L13 10l-2.5 2.5",
  undo: "M3 8a5 5 0 1 0 1.6-3.7M3 2.5v2.8h2.8",
} as const;

export type IconName = keyof typeof PATHS;

/** An icon beside a text, or in a button that has a label of its own. */
export function Icon({ name }: { readonly name: IconName }): JSX.Element {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}

/** Eddy's mark. */
export function Logo(): JSX.Element {
  return (
    <svg class="mark" viewBox="0 0 32 32" aria-hidden="true">
      <path d="M18 17a3 3 0 0 0-6 0a6 6 0 0 0 12 0a9 9 0 0 0-18 0a12 12 0 0 0 12 12" />
    </svg>
  );
}
