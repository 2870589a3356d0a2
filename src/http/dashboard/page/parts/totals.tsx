/**
 * The most important figures of a page, in large type.
 *
 * @module
 */
import type { JSX } from "preact";

/** A label, and the figure as text. Undefined as long as it is not known. */
export type Figure = readonly [label: string, value: string | undefined];

export function Totals({ figures }: { readonly figures: readonly Figure[] }): JSX.Element {
  return (
    <dl class="totals">
      {figures.map(([label, value = "–"]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}
