/**
 * Opens the `wss:` URL of its argument with the Deno Platform, sends one message and prints the response.
 *
 * @module
 */
import { denoPlatform } from "../../../../runtimes/platform/deno.ts";

const socket = denoPlatform().openWebSocket(Deno.args[0] ?? "");
socket.onopen = () => socket.send("over TLS");
socket.onerror = () => console.log("error");
socket.onmessage = ({ data }) => {
  console.log(data);
  socket.close(1000);
};
socket.onclose = ({ code }) => console.log(code);
