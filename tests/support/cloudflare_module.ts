/**
 * Lets tests on Bun import the files of `runtimes/cloudflare` that do not need workerd's own classes.
 *
 * @module
 */
import { mock } from "bun:test";

void mock.module("cloudflare:workers", () => ({}));
