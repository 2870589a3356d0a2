/** Tests the limits that the platforms of processes report. */
import { describe, expect, test } from "bun:test";
import { denoDeployLimits } from "../../runtimes/platform/process/deno_limits.ts";
import { processPlatform } from "../../runtimes/platform/process.ts";

const NEVER = Number.POSITIVE_INFINITY;

describe("Deno Deploy's limits", () => {
  test("bound only the wall time, and each can be replaced", () => {
    expect(denoDeployLimits("free")).toEqual({
      wallMs: 50_000,
      cpuMs: NEVER,
      requests: NEVER,
      connections: NEVER,
    });
    expect(denoDeployLimits("paid", { wallMs: 20_000, requests: undefined } as object)).toMatchObject({
      wallMs: 20_000,
      cpuMs: NEVER,
      requests: NEVER,
    });
  });

  test("reject unknown tiers and limits", () => {
    expect(() => denoDeployLimits("toString" as "free")).toThrow(
      'Cannot set the limits of Deno Deploy: tier is toString. Use "free" or "paid"',
    );
    expect(() => denoDeployLimits("free", { wallMs: 0 })).toThrow(
      "wallMs is 0. Use a whole number, 1 or more",
    );
    expect(() => denoDeployLimits("free", { wall: 1 } as object)).toThrow(
      'Unknown option "wall" to set the limits of Deno Deploy. Did you mean "wallMs"?',
    );
  });
});

describe("the platform of a process", () => {
  const options = {
    name: "test",
    connections: 256,
    openWebSocket: () => {
      throw new Error("not used");
    },
  };

  test("limits nothing but connections", () => {
    expect(processPlatform(options).limits).toEqual({
      wallMs: NEVER,
      cpuMs: NEVER,
      requests: NEVER,
      connections: 256,
    });
  });

  test("has the limits of its host, and never more connections than its runtime can open", () => {
    const limits = denoDeployLimits("paid", { requests: 40 });
    expect(processPlatform({ ...options, limits }).limits).toEqual({ ...limits, connections: 256 });
  });
});
