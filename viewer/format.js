// Numbers and rows as text.

/** How times are written: a moment, a tick of an axis, and a length. */
export const SECONDS = {
  moment: (time) => `${time.toFixed(3)} s`,
  tick: (time) => `${Number(time.toFixed(9))} s`,
  length: duration,
  finest: 0,
};

/** A counterexample has no real times. Its nth event is recorded at n milliseconds. */
const EVENT = 0.001;
export const EVENTS = {
  moment: eventName,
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

export function shortened(text, length) {
  return text.length > length ? `${text.slice(0, length - 1)}…` : text;
}

export function clamp(number, low, high) {
  return Math.max(low, Math.min(high, number));
}
