/**
 * A gateway forgets the connections of a process, as it does while a serverless host has frozen that process.
 *
 * @module
 */
import { DENO, ROOT } from "../hosts/deno/process.ts";
import { NODE } from "../hosts/node/process.ts";
import { RunningCommand } from "../surfaces/cli/process.ts";
import { TcpLink } from "./tcp_link.ts";

const COMMANDS = {
  bun: [process.execPath],
  deno: [DENO, "run", "--allow-net=127.0.0.1", "--allow-read", "--allow-env"],
  node: [NODE],
};

interface ForgetOptions {
  readonly runtime?: keyof typeof COMMANDS;
  readonly token?: string;
  /** Default 3,000, which is less than the 4 seconds for which Node keeps an idle connection. */
  readonly timeoutMs?: number;
}

/** Returns the tries of the next six enqueues, and how many connections were open before them. */
export async function afterForgetting(
  brokerUrl: string,
  { runtime = "bun", token, timeoutMs = 3_000 }: ForgetOptions = {},
): Promise<{ tries: (number | string)[]; forgotten: number }> {
  const { port } = new URL(brokerUrl);
  await using stack = new AsyncDisposableStack();
  const link = stack.adopt(await TcpLink.start(() => Number(port)), (one) => one.stop());
  const args = [`${import.meta.dir}/forgotten_program.ts`, brokerUrl.replace(`:${port}`, `:${link.port}`)];
  const env = { DENO_NO_UPDATE_CHECK: "1", ...(token && { EDDY_BROKER_TOKEN: token }) };
  const program = new RunningCommand([...COMMANDS[runtime], ...args, String(timeoutMs)], { cwd: ROOT, env });
  await stack.use(program).outputs(/warm\n/);
  // A quick server could answer five requests in turn on one connection, and leave no pool to forget.
  if (brokerUrl.startsWith("http") && link.connections === 1) link.holdUntilNextConnection();
  program.write("\n");
  await program.outputs(/ready\n/);
  const forgotten = link.connections;
  link.forget();
  program.write("\n");
  const [, tries = ""] = await program.outputs(/tries (.*)\n/);
  return { tries: JSON.parse(tries), forgotten };
}
