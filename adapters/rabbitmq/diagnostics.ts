import type { AMQPChannel } from "@cloudamqp/amqp-client";
import { type Diagnostics, skipped } from "../kit/core.ts";
import { closeSoon, type RabbitMqConnection, withinTimeout } from "./connection.ts";
import { deadName } from "./publisher.ts";

/** Returns the doctor's access to a RabbitMQ server. */
export function rabbitMqDiagnostics(connection: RabbitMqConnection, timeoutMs: number): Diagnostics {
  const open = (): Promise<AMQPChannel> => withinTimeout("connect", timeoutMs, connection.newChannel());
  return {
    skips: {
      delays: "A delayed job creates the shared queues eddy.delay.*, which the doctor must not delete",
    },
    async inspect() {
      closeSoon(await open());
      const fix =
        "Check that consumer_timeout exceeds your longest job, and that no policy expires or drops messages";
      return [skipped("settings", "AMQP does not show the server's settings and policies", fix)];
    },
    async deleteScratch(name) {
      const channel = await open();
      try {
        for (const queue of [name, deadName(name)])
          await withinTimeout("delete the queue", timeoutMs, channel.queueDelete(queue));
      } finally {
        closeSoon(channel);
      }
    },
  };
}
