// needs: nats, release
import { startNats } from "../../support/nats_server.ts";
import { Workerd } from "../../support/workerd.ts";
import { CELL_WORKER, registerCell } from "./register_cell.ts";

registerCell("nats", async (stack) => {
  const nats = stack.adopt(await startNats(), (one) => one.stop());
  return await Workerd.start({ ...CELL_WORKER, bindings: { NATS_URL: nats.url } });
});
