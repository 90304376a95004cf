// Positions on a ring, in turns. The document moves peers apart that would cover each other, and
// the keys between them move along, so that the order of all peers and keys stays true.

import { prefixLength } from "./table.js";

export class RingScale {
  #knots;

  /** `pairs` has the true and the drawn turn of each peer on the ring. */
  constructor(pairs) {
    this.isEmpty = pairs.length === 0;
    const knots = this.isEmpty ? [[0, 0]] : pairs.toSorted((a, b) => a[0] - b[0] || a[1] - b[1]);
    this.#knots = [
      knots.at(-1).map((turn) => turn - 1),
      ...knots,
      knots[0].map((turn) => turn + 1),
    ];
  }

  drawn(turn) {
    const key = wrapped(turn);
    const next = prefixLength(this.#knots, ([known]) => known <= key);
    const [[low, from], [high, to]] = this.#knots.slice(next - 1, next + 1);
    return from + ((to - from) * (key - low)) / (high - low);
  }
}

export function wrapped(turn) {
  return (turn - Math.floor(turn)) % 1;
}
