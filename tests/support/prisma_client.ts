/**
 * Generates a Prisma client for tests, as `npx prisma generate` does in a project.
 *
 * @module
 */
import { join, resolve } from "node:path";

const PRISMA = resolve(import.meta.dir, "../node_modules/.bin/prisma");

const SCHEMA = `
generator client {
  provider = "prisma-client"
  output   = "generated/prisma"
}
datasource db {
  provider = "postgresql"
}
model User {
  name String @id
  @@map("users")
}`;

/** Writes `generated/prisma/client.ts` into a folder. It has the model `User` for the table `users`. */
export async function generatePrisma(folder: string): Promise<void> {
  await Bun.write(join(folder, "schema.prisma"), SCHEMA);
  const child = Bun.spawn([PRISMA, "generate", "--schema", "schema.prisma"], {
    cwd: folder,
    // Prisma asks its servers for news otherwise.
    env: { ...process.env, CHECKPOINT_DISABLE: "1", PRISMA_HIDE_UPDATE_MESSAGE: "1" },
    stdio: ["ignore", "pipe", "pipe"],
  });
  const output = await new Response(child.stderr).text();
  if ((await child.exited) !== 0) throw new Error(`prisma generate failed: ${output}`);
}
