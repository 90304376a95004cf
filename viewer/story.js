// The caption of the present moment, with buttons to the one before and after.

import { Panel, element, setText } from "./dom.js";

export class Story {
  #caption = element("p.caption");
  #count = element("span.time");
  /** An invisible copy of the longest caption, so that the pictures keep their size. */
  #longest = new Panel("p.longest");

  constructor(previous, next) {
    this.#caption.setAttribute("aria-live", "polite");
    const buttons = element("span.group", previous, this.#count, next);
    this.node = element("div.story", this.#caption, this.#longest.node, buttons);
  }

  draw({ captions, cursor }) {
    const [{ rows }, [now]] = [captions, captions.at(cursor)];
    const longer = (known, { text }) => (text.length > known.length ? text : known);
    this.node.hidden = rows.length === 0;
    this.#longest.update([rows], () => rows.reduce(longer, ""));
    setText(this.#caption, now?.text ?? "");
    setText(this.#count, `${rows.indexOf(now) + 1}/${rows.length}`);
  }
}
