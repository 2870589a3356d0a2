/** The `index.ts` of the measured template. See `templatePlugin` in deployment.ts. */
declare module "measured-template" {
  export const EddyQueue: import("./metered_object.ts").ObjectClass;
  type Context = import("../../runtimes/cloudflare/mod.ts").InvocationContext;
  const handler: {
    fetch(request: Request, env: object, ctx: Context): Promise<Response>;
    scheduled(controller: { cron: string; scheduledTime: number }, env: object, ctx: Context): Promise<void>;
  };
  export default handler;
}
