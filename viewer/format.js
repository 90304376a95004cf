// Numbers and rows as text.

export function seconds(time) {
  return `${time.toFixed(3)} s`;
}

/** Formats a length of time with three significant digits. */
export function duration(length) {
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
