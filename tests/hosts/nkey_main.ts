/** Prints the runtime's signature of a nonce. The arguments are a user's seed and the nonce. */
import process from "node:process";
import { signNonce } from "../../adapters/nats/connection/nkey_signature.ts";

const [seed = "", nonce = ""] = process.argv.slice(-2);
console.log(JSON.stringify(await signNonce(seed, nonce)));
