// The time axis that the space-time diagram, the lanes and the plot share. The future is pale.

import { clamp, ticks } from "./format.js";
import { ALARM, INK, MUTED, PAPER } from "./palette.js";
import { faultLabel } from "./runbar.js";
import { LINE } from "./surface.js";

const MOST_SHADED = 8;
const MOST_NAMED_PEERS = 7;
/** What a fault of links does to the messages on them. */
const LINK_EFFECTS = new Map([
  ["delay", "are delayed"],
  ["loss", "may be lost"],
  ["duplicate", "may be duplicated"],
  ["corrupt", "may be corrupted"],
]);

export class TimeAxis {
  /** The axis runs from `left` to `margin` before the right edge. */
  constructor(surface, view, { from, to }, left, margin = 12) {
    Object.assign(this, { surface, view, from, to, left });
    this.right = surface.width - margin;
    this.bottom = surface.height - LINE - 6;
  }

  x = (time) => this.left + ((time - this.from) / (this.to - this.from)) * (this.right - this.left);

  timeAt = (x) => this.from + ((x - this.left) / (this.right - this.left)) * (this.to - this.from);

  /** Returns the left and right end of a row, cut to the window. */
  span = (row) => [
    this.x(Math.max(row.start, this.from)),
    this.x(Math.min(row.end ?? this.to, this.to)),
  ];

  /** Shades the chosen faults. One that outlasts the window would only tint the whole picture. */
  shade(isChosen = () => true) {
    const { surface, view, from, to, span, bottom } = this;
    const isBrief = (row) =>
      row.start > Math.max(from, view.model.header.start) || (row.end ?? to) < to;
    const faults = view.model.failures
      .during(from, to)
      .filter((row) => isChosen(row) && (isBrief(row) || row.kind === "partition"));
    // In the small picture, a second line of labels would cover the first peer.
    const lines = surface.isLarge ? [0, LINE] : [0];
    const isTerse = !surface.isLarge && faults.length > 1;
    for (const fault of faults.length <= MOST_SHADED ? faults : []) {
      const [left, right] = span(fault);
      surface.faded(0.06, () => surface.box(left, 0, right - left, bottom, ALARM));
      const spots = lines.map((y) => ({ x: left + 2, y, dx: 1, dy: 1 }));
      const kind = faultLabel(view.model, [fault]);
      const text = isTerse ? null : bandLabel(view.model, fault);
      surface.label(text ?? kind, spots, { colour: ALARM, shorter: kind });
    }
  }

  /** Draws the violations, the cursor and the ticks over the picture, and clears its margin. */
  draw() {
    const { surface, view, from, to, left, right, bottom, x } = this;
    const now = clamp(x(view.cursor.time), -2, surface.width + 2);
    // The marks of the present event reach a little beyond it.
    surface.faded(0.55, () => surface.box(now + 5, 0, surface.width - now, bottom, PAPER));
    surface.faded(0.7, () => surface.box(now - 0.5, 0, 1, bottom, INK));
    for (const note of view.model.notes.where("kind", "violation").during(from, to)) {
      surface.box(x(note.start) - 1.5, 0, 3, bottom, ALARM);
      const spots = [-1, 1].map((dx) => ({ x: x(note.start) + 3 * dx, y: 0, dx }));
      surface.label("invariant violated", spots, { colour: ALARM, bold: true, needed: true });
    }
    surface.box(0, 0, left - 6, surface.height, PAPER);
    surface.box(left, bottom, right - left, 1, MUTED);
    for (const time of ticks(from, to, (right - left) / 85, view.model.clock.finest)) {
      const text = view.model.clock.tick(time);
      if (time < 0 || surface.widthOf(text) / 2 > Math.min(x(time), surface.width - x(time)))
        continue;
      surface.box(x(time), bottom, 1, 4, MUTED);
      surface.text(text, x(time), bottom + 5 + LINE / 2, { colour: MUTED });
    }
    surface.placer.reserve({
      x: surface.width / 2,
      y: bottom + LINE,
      width: surface.width,
      height: 2 * LINE,
    });
  }

  /** Names the peers at their heights `ys`, as many as have room. */
  drawNames(ys) {
    const { surface, view, left } = this;
    let last = 0 - LINE / 2;
    for (const [peer, y] of ys) {
      if (y < last + LINE) continue;
      const name = surface.fitted(view.model.label(peer), left - 12);
      surface.text(name, 2, y, { dx: 1, bold: true });
      if (peer === view.peer) surface.box(2, y + LINE / 2, left - 12, 2, INK);
      surface.target({ peer }, LINE, { x: 2, y }, { x: left - 2 * LINE, y });
      last = y;
    }
  }
}

/** Returns the margin that the names of `peers` need. */
export function nameMargin(surface, model, peers) {
  const widths = peers.map((peer) => surface.widthOf(model.label(peer), { bold: true }));
  return Math.min(Math.max(20, ...widths) + 16, surface.width / 4);
}

/** Says which messages a fault affects, or who is cut off from whom if a few names do. */
function bandLabel(model, { kind, sides }) {
  if (!sides) return null;
  if (LINK_EFFECTS.has(kind)) return `${affectedMessages(model, sides)} ${LINK_EFFECTS.get(kind)}`;
  if (sides.flat().length > MOST_NAMED_PEERS) return null;
  const named = sides.map((side) => side.map((peer) => model.label(peer)).join(" "));
  return `${kind}: ${named.join(" | ")}`;
}

/** A single side holds both the senders and the receivers. */
function affectedMessages(model, [senders, receivers = senders]) {
  const isAll = (peers) => peers.length >= model.peers.size;
  const named = (peers) =>
    peers.length > MOST_NAMED_PEERS / 2 || peers.length === 0
      ? `${peers.length} peers`
      : peers.map((peer) => model.label(peer)).join(", ");
  if (senders === receivers && !isAll(senders)) return `messages among ${named(senders)}`;
  const part = (word, peers) => (isAll(peers) ? "" : ` ${word} ${named(peers)}`);
  return `messages${part("from", senders)}${part("to", receivers)}`;
}
