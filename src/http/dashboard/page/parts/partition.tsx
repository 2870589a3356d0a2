/**
 * Says which partition the pages show, and leads back to all partitions.
 *
 * @module
 */
import type { JSX } from "preact";
import { type PartitionNames, urlOf, usePolled } from "../api.ts";
import { Icon } from "./icon.tsx";

/** True if the app's URL ends like that of a partition. */
export const MAY_BE_PARTITION: boolean = /\/partitions\/[^/]+\/$/.test(urlOf(""));

/** Returns the words that name this page's partition. Undefined outside of one. */
export function usePartition(isOverview: boolean): string | undefined {
  const path = MAY_BE_PARTITION && !isOverview ? "v1/partitions" : undefined;
  const { data, error } = usePolled<PartitionNames>(path, Infinity);
  if (isOverview) return undefined;
  if (data !== undefined) return `Partition ${data.partitions[0]}`;
  // An app without partitions can be mounted at such a path too.
  return error === undefined || error.code === "not-found" ? undefined : "Unknown partition";
}

export function PartitionBar({ label }: { readonly label: string }): JSX.Element {
  return (
    <nav class="partition" aria-label="Partition">
      <a href={urlOf("../../")}>All partitions</a> <Icon name="right" /> <b>{label}</b>
    </nav>
  );
}
