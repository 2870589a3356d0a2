/** Returns random choices that follow from a seed. */
export function diceOf(seed: number) {
  let draws = 0;
  const below = (limit) => Number(Bun.hash(`${seed} ${draws++}`) % BigInt(limit));
  return {
    below,
    oneIn: (count) => below(count) === 0,
    pick: (...choices) => choices[below(choices.length)],
    some: (least, most, make) => Array.from({ length: least + below(most - least + 1) }, () => make()),
  };
}
