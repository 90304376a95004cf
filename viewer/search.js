// The search box: a filter finds records of messages, and words in quotes find sentences.

import { Watch, element, labelled, setText } from "./dom.js";
import { compileFilter } from "./filter.js";
import { spoken } from "./format.js";
import { FilterError, messageRecords } from "./records.js";
import { stopAfter, stopBefore } from "./stops.js";
import { byStart, hasStarted, prefixLength, startOf } from "./table.js";

/** Returns the cursor of each match, in order, with a `text` and perhaps a `message`. */
export function matchesOf(model, query) {
  const [, words] = query.toLowerCase().match(/^\s*"([^"]+)"\s*$/) ?? [];
  if (!words) {
    const records = messageRecords(model).filter(compileFilter(query));
    return records.map(({ seconds, seq, kind, message }) => ({
      time: seconds,
      record: seq,
      message,
      text: `${message.type} ${kind}`,
    }));
  }
  return [...model.notes.rows, ...model.captions.rows]
    .filter(
      (row) => row.start >= model.header.start && spoken(row.text).toLowerCase().includes(words),
    )
    .sort(byStart)
    .map((row) => ({ ...startOf(row), text: spoken(row.text) }));
}

export class Search {
  input = labelled(element("input"), 'Search by a filter, such as kind == dropped, or for "words"');
  status = element("span");
  #query = "";
  #matches = [];
  #problem = null;
  #watch = new Watch();

  constructor(view, playback) {
    Object.assign(this, { view, playback });
    Object.assign(this.input, {
      placeholder: "Search: from == p1",
      spellcheck: false,
      autocapitalize: "none",
    });
    this.status.setAttribute("role", "status");
    this.input.addEventListener("keydown", ({ key, shiftKey }) => {
      if (key === "Escape") this.clear();
      else if (key === "Enter") this.go(shiftKey ? -1 : 1);
      else return;
      // The keys work again, unless the filter has to be corrected.
      if (!this.#problem) this.input.closest(".player").focus({ preventScroll: true });
    });
  }

  /** Goes to the next or previous match, and from the last to the first. */
  go(direction) {
    const { view } = this;
    this.#query = this.input.value.trim();
    this.#find();
    this.playback.pause();
    const match =
      direction > 0
        ? (stopAfter(this.#matches, view.cursor) ?? this.#matches[0])
        : (stopBefore(this.#matches, view.cursor) ?? this.#matches.at(-1));
    if (!match) return;
    if (view.operation && view.operation.name !== match.message?.operation) view.focus(null);
    view.seek(match.time, match.record);
    view.select({ message: match.message });
  }

  clear() {
    this.input.value = this.#query = "";
    this.#find();
    this.view.changed();
  }

  draw() {
    this.#find();
    const [{ cursor }, matches] = [this.view, this.#matches];
    const last =
      prefixLength(matches, ({ time, record }) => hasStarted({ start: time, record }, cursor)) - 1;
    const at = matches[last]?.record === cursor.record ? last : -1;
    const among = this.#query.startsWith('"') ? "sentences" : "records of messages";
    const count =
      at < 0
        ? `Matching ${among}: ${matches.length}`
        : `${at + 1} of ${matches.length} ${among}: ${matches[at].text}`;
    setText(this.status, this.#query && (this.#problem ?? count));
    this.status.classList.toggle("alarm", this.#problem !== null);
  }

  #find() {
    if (!this.#watch.hasChanged([this.view.model, this.#query])) return;
    [this.#matches, this.#problem] = [[], null];
    try {
      if (this.#query) this.#matches = matchesOf(this.view.model, this.#query);
    } catch (error) {
      if (!(error instanceof FilterError)) throw error;
      this.#problem = `Cannot search: ${error.message}.`;
    }
  }
}
