/**
 * Loads the object's world outside `bun test`, whose preload otherwise stands in for `cloudflare:workers`.
 *
 * @module
 */
Bun.plugin({
  name: "cloudflare:workers",
  setup: (build) => void build.module("cloudflare:workers", () => ({ exports: {}, loader: "object" })),
});

export const { ObjectWorld } = await import("./world.ts");
