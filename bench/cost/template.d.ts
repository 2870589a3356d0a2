/** The `index.ts` of the measured template. See `templatePlugin` in deployment.ts. */
declare module "measured-template" {
  export const EddyQueue: import("./metered_object.ts").ObjectClass;
  const handler: import("../../runtimes/cloudflare/mod.ts").WorkersHandler<object>;
  export default handler;
}
