/** Enqueues a job to the API at the first argument, and prints its state. Runs on Bun, Deno and Node. */
import process from "node:process";
import { createClient } from "../../../src/http/clients/client.ts";

const client = createClient({ url: process.argv[2] as string, token: "a-token" });
const { id } = await client.enqueue("mail", { to: "ada" }, { priority: "high" });
console.log((await client.job("mail", id))?.state);
