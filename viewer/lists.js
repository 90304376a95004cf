// The lists beside the picture: the latest decisions, and the messages in flight.

import { Panel, button, element } from "./dom.js";
import { spoken } from "./format.js";
import { startOf } from "./table.js";

const LATEST_NOTES = 5;
const FEW_NOTES = 30;
const LISTED_FAULTS = 3;
const LISTED_MESSAGES = 8;
/** Longer contents are left to the details of the message. */
const SHORT_FIELDS = 60;

export class NotesPanel extends Panel {
  constructor() {
    super("section.notes");
  }

  draw(view) {
    // A violation has a box of its own.
    const notes = notesOf(view)
      .latest(view.cursor, LATEST_NOTES)
      .filter((note) => note.kind !== "violation");
    this.update(notes, () => {
      const lines = notes.toReversed().map((note) => {
        const time = element("span.time", view.model.clock.moment(note.start));
        const text = element(
          view.model.isFailure(note) ? "span.alarm" : "span",
          spoken(note.text).split("\n")[0],
        );
        text.title = spoken(note.text);
        return button("button.line", () => view.visit(startOf(note)), time, text);
      });
      return [
        element("h2", "Latest decisions"),
        lines.length ? lines : element("p.muted", "None yet."),
      ];
    });
  }
}

/** The fewer notes there are to choose from, the more kinds of them are told. */
function notesOf({ model, operation, notes }) {
  if (operation) return notes;
  const isLong = model.headlines.rows.length > FEW_NOTES;
  return isLong && notes.where("kind", "decision").rows.length > 0
    ? model.decisions
    : model.headlines;
}

/** Shows what lasts: an invariant violation and the faults that the pictures do not name. */
export class AlertsPanel extends Panel {
  constructor() {
    super("section.alerts");
  }

  draw({ model, cursor }) {
    const broken = model.notes.where("kind", "violation").latest(cursor, 1);
    const all = model.failures.at(cursor).filter((row) => row.kind !== "down");
    const faults = all.length > LISTED_FAULTS ? all.slice(-1) : all;
    const more =
      all.length > faults.length ? ` (and ${all.length - faults.length} more faults)` : "";
    this.update([more, ...broken, ...faults], () => [
      broken.map((note) => element("p.violation", `✕ ${spoken(note.text)}`)),
      faults.map((fault) =>
        element("p.alarm", `Since ${model.clock.moment(fault.start)}: ${fault.text}${more}`),
      ),
    ]);
  }
}

export class FlightsPanel extends Panel {
  constructor() {
    super("section.flights");
  }

  draw(view) {
    const { model } = view;
    const all = view.messages.at(view.cursor).filter((row) => view.shows(row));
    const listed = all.slice(0, LISTED_MESSAGES);
    this.update([all.length, ...listed], () => [
      element("h2", `In flight: ${all.length}`),
      listed.map((message) => {
        const doom = message.fate === "dropped" && element("span.alarm", "(will be lost) ");
        const verb = model.tampered(message);
        const lie = verb && element("span.alarm", `(${verb}) `);
        const words = `${model.route(message)} ${message.type} `;
        const glyph = swatch(model.styles.types.of(message.type));
        const text = element("span", words, lie, doom, element("span.muted", gistOf(message)));
        return button("button.line", () => view.select({ message }), glyph, text);
      }),
    ]);
  }
}

function gistOf({ type, label, fields }) {
  const words = label ? label.split(" ") : [];
  if (words[0]?.toLowerCase() === type.toLowerCase()) words.shift();
  if (words.length > 0) return words.join(" ");
  return fields?.length <= SHORT_FIELDS ? fields : null;
}

export function swatch({ glyph, colour }) {
  const node = element("span.swatch", glyph);
  node.style.color = colour;
  node.setAttribute("aria-hidden", true);
  return node;
}
