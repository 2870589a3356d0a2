import type { AMQPClient } from "@cloudamqp/amqp-client";

/** Returns the AMQP client, without the faults that end the process when a connection is lost. */
export function fixedClient(Library: typeof AMQPClient): typeof AMQPClient {
  return class extends Library {
    override connect(): ReturnType<AMQPClient["connect"]> {
      const connected = super.connect();
      // Otherwise small frames wait up to 40 ms for the server.
      this.socket?.setNoDelay(true);
      this.#closeOnThrow();
      return connected;
    }

    /** Does not wait for the socket. The client would not handle its errors for messages on their way. */
    override async send(bytes: Uint8Array): Promise<void> {
      if (this.socket === undefined) throw new Error("The connection is closed");
      this.socket.write(bytes);
    }

    /** Closes the connection if a frame cannot be read. The client throws then, and nobody could catch it. */
    #closeOnThrow(): void {
      const [read] = this.socket?.listeners("data") ?? [];
      this.socket?.removeAllListeners("data").on("data", (bytes) => {
        try {
          read?.(bytes);
        } catch (error) {
          this.socket?.destroy(error as Error);
        }
      });
    }
  };
}
