import { UsageError } from "../../runtimes/cli/flags.ts";

export function sameBroker(): UsageError {
  return new UsageError("--from and --to are the same broker");
}
