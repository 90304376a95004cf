// The moments that "next event" and "next decision" go to.
//
// One handler writes several records: its input, then what it sent, decided and changed. A stop is
// the last of them, so that a step never shows half of a handler's work.

import { DECISIVE } from "./model.js";
import { endOf, prefixLength, startOf } from "./table.js";

const INPUT_NOTES = ["command", "fault"];

export class Stops {
  /** Finds the stops that the filters of `view` leave. */
  constructor(view) {
    this.events = [];
    let handler = null;
    for (const mark of marks(view).sort((a, b) => a.time - b.time || a.record - b.record)) {
      const isNew = mark.time !== handler?.time || (mark.isInput && mark.record !== handler.record);
      if (isNew) this.events.push((handler = mark));
      handler.record = mark.record;
      handler.isShown ||= mark.isShown;
      handler.isDecision ||= mark.isDecision;
    }
    this.events = this.events.filter((stop) => stop.isShown);
    this.decisions = this.events.filter((stop) => stop.isDecision);
    this.captions = view.captions.rows.map((row) => ({ time: row.start, record: Infinity }));
  }

  /** Returns the end of the handler that wrote the record at `cursor`. */
  completing(cursor) {
    const stop = this.events[prefixLength(this.events, (event) => compare(event, cursor) < 0)];
    return stop?.time === cursor.time ? stop : cursor;
  }
}

export function stopAfter(stops, cursor) {
  return stops[prefixLength(stops, (stop) => compare(stop, cursor) <= 0)];
}

export function stopBefore(stops, cursor) {
  const index = prefixLength(stops, (stop) => compare(stop, cursor) < 0) - 1;
  // A time alone shows the same frame as the last stop at that time, which is therefore skipped.
  const isSame = cursor.record === Infinity && stops[index]?.time === cursor.time;
  return stops[isSame ? index - 1 : index];
}

function compare(a, b) {
  return a.time - b.time || a.record - b.record || 0;
}

function marks(view) {
  const [model, operation, found] = [view.model, view.operation, []];
  const mark = ({ time, record }, isInput, isShown, isDecision = false) => {
    if (time !== null) found.push({ time, record, isInput, isShown, isDecision });
  };
  for (const message of view.messages.rows) {
    mark(startOf(message), false, view.shows(message));
    mark(endOf(message), message.fate === "received", view.shows(message));
  }
  for (const note of view.notes.rows) {
    const isDecision = DECISIVE.includes(note.kind);
    mark(startOf(note), INPUT_NOTES.includes(note.kind) && note.cause === null, true, isDecision);
  }
  if (operation) {
    for (const row of view.progress.rows) mark(startOf(row), false, true, true);
    for (const edge of [startOf, endOf]) mark(edge(operation), false, true, true);
    return found;
  }
  for (const timer of model.timers.rows) mark(endOf(timer), true, false);
  for (const state of model.states.rows) mark(startOf(state), false, state.kind !== "countdown");
  for (const row of model.drawings.rows) mark(startOf(row), false, true);
  for (const row of [...model.faults.rows, ...model.transfers.rows]) {
    for (const edge of [startOf, endOf]) mark(edge(row), false, true);
  }
  return found;
}
