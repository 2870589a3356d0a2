/**
 * A picture that fills the terminal and is redrawn in place.
 *
 * @module
 */
import { writeSync } from "node:fs";
import process from "node:process";
import type { ScreenSize } from "./picture.ts";

/** Switches to the terminal's second screen, as editors do, and hides the cursor. */
const ENTER = "\x1b[?1049h\x1b[?25l";
const LEAVE = "\x1b[?25h\x1b[?1049l";
const TO_START = "\x1b[H";
const CLEAR_LINE = "\x1b[K";
const CLEAR_BELOW = "\x1b[J";

/** Keys that end the program: q and Ctrl-C, which is a key like others while each is passed on at once. */
const QUIT = ["q", "Q", "\x03"];

/** True if standard output is a terminal. */
export function isTerminal(): boolean {
  return process.stdout.isTTY === true;
}

/** Fills the terminal until it is closed. */
export class Screen {
  #draw: (room: ScreenSize) => readonly string[] = () => [];
  #lines: readonly string[] = [];
  readonly #hasKeys = process.stdin.isTTY === true;
  readonly #onKey: (keys: Uint8Array) => void;
  readonly #redraw = () => this.#print();
  readonly #restore = () => {
    if (this.#hasKeys) process.stdin.setRawMode(false);
    writeSync(1, LEAVE);
  };

  /** @param onQuit is called when the user presses a key to end the program. */
  constructor(onQuit: () => void) {
    this.#onKey = (keys) => {
      const text = new TextDecoder().decode(keys);
      if (QUIT.some((key) => text.includes(key))) onQuit();
    };
    // Something else may end the process, such as a second signal.
    process.once("exit", this.#restore);
    process.stdout.write(ENTER);
    process.stdout.on("resize", this.#redraw);
    if (!this.#hasKeys) return;
    process.stdin.setRawMode(true);
    process.stdin.on("data", this.#onKey);
  }

  /** Replaces the picture. It is drawn again when the terminal's size changes. */
  show(draw: (room: ScreenSize) => readonly string[]): void {
    this.#draw = draw;
    this.#print();
  }

  /** Restores the terminal. Returns the last picture. */
  close(): readonly string[] {
    process.off("exit", this.#restore);
    process.stdout.off("resize", this.#redraw);
    if (this.#hasKeys) process.stdin.off("data", this.#onKey).pause();
    this.#restore();
    return this.#lines;
  }

  /** Writes over the old picture at once, without clearing it first, so that nothing flickers. */
  #print(): void {
    // A line as wide as the terminal could wrap.
    const columns = (process.stdout.columns || 80) - 1;
    const rows = process.stdout.rows || 24;
    this.#lines = this.#draw({ columns, rows }).slice(0, rows);
    const lines = this.#lines.map((line) => line + CLEAR_LINE);
    process.stdout.write(TO_START + lines.join("\r\n") + CLEAR_BELOW);
  }
}
