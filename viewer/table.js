// A table of intervals, indexed so that a moment costs the same wherever it is in the run.
//
// A cursor is {time, record}. A row is active if (start, record) <= cursor < (end, end_record),
// compared as pairs. Rows are sorted by start, and the index holds the latest end in each block of
// rows, so a query skips every block that has ended.

const BLOCK = 32;

export function hasStarted(row, { time, record }) {
  return row.start < time || (row.start === time && row.record <= record);
}

export function hasEnded(row, { time, record }) {
  return row.end !== null && (row.end < time || (row.end === time && row.end_record <= record));
}

export const startOf = (row) => ({ time: row.start, record: row.record });
export const endOf = (row) => ({ time: row.end, record: row.end_record });
export const byStart = (a, b) => a.start - b.start || a.record - b.record;

/** Returns the length of the prefix of `items` that satisfies `holds`. */
export function prefixLength(items, holds) {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (holds(items[middle])) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function groupBy(items, keyOf) {
  const groups = new Map();
  for (const item of items) {
    const key = keyOf(item);
    if (groups.has(key)) groups.get(key).push(item);
    else groups.set(key, [item]);
  }
  return groups;
}

/** Returns the rows of a document's table as objects. */
export function objects({ columns, rows } = { columns: [], rows: [] }) {
  return rows.map((values) => {
    const row = {};
    for (let i = 0; i < columns.length; i++) row[columns[i]] = values[i];
    return row;
  });
}

export class Table {
  #latestEnds;
  #groups = new Map();

  /** `rows` are sorted by start and record, and never change. */
  constructor(rows) {
    this.rows = rows;
    this.#latestEnds = new Array(Math.ceil(rows.length / BLOCK)).fill(-Infinity);
    rows.forEach((row, i) => {
      const block = Math.floor(i / BLOCK);
      this.#latestEnds[block] = Math.max(this.#latestEnds[block], row.end ?? Infinity);
    });
  }

  at(cursor) {
    const rows = this.during(cursor.time, cursor.time);
    return rows.filter((row) => hasStarted(row, cursor) && !hasEnded(row, cursor));
  }

  /** Returns the rows that touch the closed interval of time. */
  during(from, to) {
    const [count, found] = [prefixLength(this.rows, (row) => row.start <= to), []];
    for (let first = 0; first < count; first += BLOCK) {
      if (this.#latestEnds[first / BLOCK] < from) continue;
      for (let i = first; i < Math.min(first + BLOCK, count); i++) {
        if ((this.rows[i].end ?? Infinity) >= from) found.push(this.rows[i]);
      }
    }
    return found;
  }

  /** Returns the last `count` rows that have started. */
  latest(cursor, count) {
    const started = prefixLength(this.rows, (row) => hasStarted(row, cursor));
    return this.rows.slice(Math.max(0, started - count), started);
  }

  filter(keep) {
    return new Table(this.rows.filter(keep));
  }

  /** Returns the rows with `value` in `column`. The first call for a column indexes it. */
  where(column, value) {
    if (!this.#groups.has(column)) {
      this.#groups.set(
        column,
        groupBy(this.rows, (row) => row[column]),
      );
    }
    const groups = this.#groups.get(column);
    const group = groups.get(value) ?? [];
    if (group instanceof Table) return group;
    return groups.set(value, new Table(group)).get(value);
  }
}
