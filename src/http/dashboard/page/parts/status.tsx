/**
 * Shows the state of a job or a run, and a run's tags.
 *
 * @module
 */
import type { JSX } from "preact";
import type { Status } from "../../../../job/status.ts";
import { visible } from "../format.ts";
import { linkToRuns } from "../run_list.ts";

export function StatusChip({ status }: { readonly status: Status | "expired" | "gone" }): JSX.Element {
  return <span class={`chip ${status}`}>{status}</span>;
}

/** Each tag links to the runs that have it. */
export function Tags({ tags }: { readonly tags: readonly string[] }): JSX.Element {
  return (
    <span class="tags">
      {tags.map((tag) => (
        <a key={tag} href={linkToRuns({ tag })}>
          {visible(tag)}
        </a>
      ))}
    </span>
  );
}
