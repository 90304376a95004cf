// Numbers and rows as text.

/** How times are written: a moment in full and in brief, a tick of an axis, and a length. */
export const SECONDS = {
  moment: (time) => `${time.toFixed(3)} s`,
  brief: (time) => `${Number(time.toFixed(3))} s`,
  tick: (time) => `${Number(time.toFixed(9))} s`,
  length: duration,
  finest: 0,
};

/** A counterexample has no real times. Its nth event is recorded at n milliseconds. */
const EVENT = 0.001;
export const EVENTS = {
  moment: eventName,
  brief: eventName,
  tick: eventName,
  length: (length) => `${rounded(length / EVENT)} event${rounded(length / EVENT) === 1 ? "" : "s"}`,
  finest: EVENT,
};

function eventName(time) {
  const number = Math.floor(time / EVENT + 1e-6);
  return number > 0 ? `event ${number}` : "start";
}

/** Formats a length of time with three significant digits. */
function duration(length) {
  return length < 1 ? `${rounded(length * 1000)} ms` : `${rounded(length)} s`;
}

export function rate(bytesPerSecond) {
  if (bytesPerSecond >= 1e6) return `${rounded(bytesPerSecond / 1e6)} MB/s`;
  return `${rounded(bytesPerSecond / 1e3)} kB/s`;
}

export function rounded(number) {
  return Number(number.toPrecision(3));
}

/** Formats a number in few characters. Sums leave rounding errors, which count as 0. */
export function quantity(number) {
  const size = Math.abs(number);
  if (size >= 1e9 || (size < 1e-3 && size > 1e-9))
    return Number(number.toPrecision(2)).toExponential().replace("+", "");
  if (size >= 1e4) return size >= 1e6 ? `${rounded(number / 1e6)}M` : `${rounded(number / 1e3)}k`;
  return `${size >= 100 || size <= 1e-9 ? Math.round(number) : rounded(number)}`;
}

/** Returns at most about `count` round numbers from `low` to `high`, at least `finest` apart. */
export function ticks(low, high, count, finest) {
  const rough = (high - low) / count;
  const power = 10 ** Math.floor(Math.log10(rough));
  const step = Math.max(finest, power * [1, 2, 5, 10].find((factor) => factor * power >= rough));
  const first = Math.ceil(low / step);
  return Array.from({ length: Math.floor(high / step) - first + 1 }, (_, i) => (first + i) * step);
}

/** Shows the identifier of a request, which is `ask 3` in records, as "request 3". */
export function spoken(text) {
  return text.replace(/\bask (?=\d)/g, "request ");
}

const STRING_LITERAL = /'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"/g;
const VALUE_TOKEN = new RegExp(`${STRING_LITERAL.source}|\\w+|\\{\\}|\\[\\]`, "g");
const PLAIN_WORDS = new Map([
  ["None", "none"],
  ["True", "yes"],
  ["False", "no"],
  ["{}", "empty"],
  ["[]", "empty"],
]);

/** Rewrites a value that is in Python's notation: `{'x': None}` reads "x: none". */
export function readable(value) {
  const text = String(value);
  if (PLAIN_WORDS.has(text)) return PLAIN_WORDS.get(text);
  if (!isCollection(text)) return text;
  // A list of numbers may be a vector, and a tuple is a unit. Both keep their brackets.
  const items = /^\(|^\[[-\d., ]+\]$/.test(text) ? text : text.slice(1, -1);
  // Without its quotes, a string must not pass for a number, a constant or several items.
  const bare = (token) => token.match(/^'(?!(?:none|yes|no|empty)')(\p{L}[\p{L}\d_-]*)'$/iu)?.[1];
  return items.replace(VALUE_TOKEN, (token) => PLAIN_WORDS.get(token) ?? bare(token) ?? token);
}

/** Returns whether one pair of brackets encloses all of `text`. */
function isCollection(text) {
  if (!/^(\{.*\}|\[.*\]|\(.*\))$/.test(text)) return false;
  let depth = 0;
  for (const character of text.slice(1, -1).replace(STRING_LITERAL, "")) {
    depth += "{[(".includes(character) - "}])".includes(character);
    if (depth < 0) return false;
  }
  return true;
}

/** Returns the least and the greatest of any amount of numbers. */
export function bounds(numbers) {
  return [Math.min, Math.max].map((pick) =>
    numbers.reduce((best, next) => pick(best, next), pick()),
  );
}

export function shortened(text, length) {
  return text.length > length ? `${text.slice(0, length - 1)}…` : text;
}

export function clamp(number, low, high) {
  return Math.max(low, Math.min(high, number));
}
