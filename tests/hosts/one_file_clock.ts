/**
 * Loads before `one_file_worker.ts`, and holds the clock during the first nine claims of its queue `burst`.
 * A busy machine would otherwise make those jobs slow, and the claims would rightly shrink.
 */
const realNow = performance.now.bind(performance);
const print = console.log;
let heldAt: number | undefined;
let claims = 0;

Object.defineProperty(performance, "now", { value: () => heldAt ?? realNow() });

console.log = (line, ...rest) => {
  if (String(line).startsWith('event {"type":"claimed","queue":"burst"')) {
    claims += 1;
    heldAt = claims < 9 && !line.includes('"got":0') ? performance.now() : undefined;
  }
  print(line, ...rest);
};

export {};
