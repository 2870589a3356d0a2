/** Returns the option `objects` of `createJobs` as code, for advice. */
export function objectsOption(queue: string, count: number | string): string {
  return `objects: { ${/^[a-z_]\w*$/i.test(queue) ? queue : `"${queue}"`}: ${count} }`;
}
