/**
 * A field that searches or filters while people type.
 *
 * @module
 */
import type { JSX } from "preact";
import { Icon } from "./icon.tsx";

interface SearchFieldProps {
  readonly label: string;
  /** Default: the label. */
  readonly placeholder?: string;
  readonly value: string;
  onChange(value: string): void;
}

export function SearchField({ label, placeholder = label, value, onChange }: SearchFieldProps): JSX.Element {
  return (
    <label class="search">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        placeholder={placeholder}
        value={value}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}
