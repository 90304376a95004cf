// The space-time diagram around the cursor: a line for each peer, with time running to the right.
// What lies after the cursor is pale.

import { clamp, rounded } from "./format.js";
import { ACCENT, ALARM, FAINT, INK, MUTED, PAPER, PLAIN, SPIKES } from "./palette.js";
import { CONDITIONS } from "./peers.js";
import { Surface, between } from "./surface.js";
import { LOST_AT, isSampled, landing } from "./traffic.js";

const [LEFT, RIGHT, TOP, BOTTOM] = [52, 10, 14, 18];
const MOST_LANES = 20;
const MOST_ARROWS = 600;
const OPAQUE_ARROWS = 120;
const MOST_RINGS = 60;
const MOST_NAMED = 24;

export class SpaceTime {
  surface = new Surface("canvas.spacetime", "Space-time diagram around the current moment");

  /** Returns the height in pixels that suits `model`. */
  static height(model) {
    return clamp(TOP + BOTTOM + 36 * model.peers.size, 200, 250);
  }

  draw(view) {
    const surface = this.surface;
    const { from, to } = view.window;
    // A message that outlasts the window would be a line without ends.
    const hasEnd = (row) => row.start >= from || (row.end ?? Infinity) <= to;
    const inWindow = view.messages.during(from, to).filter((row) => view.shows(row) && hasEnd(row));
    const peers = lanes(view, inWindow);
    const gap = (surface.height - TOP - BOTTOM) / Math.max(peers.length, 1);
    const ys = new Map(peers.map((peer, i) => [peer, TOP + gap * (i + 0.5)]));
    const width = surface.width - LEFT - RIGHT;
    const x = (time) => LEFT + ((time - from) / (to - from)) * width;
    /** Returns the pixels that a row covers, cut to the window. */
    const span = (row) => [x(Math.max(row.start, from)), x(Math.min(row.end ?? to, to))];
    const grid = { surface, view, from, to, gap, ys, x, span };
    this.timeAt = (pixel) => from + ((pixel - LEFT) / width) * (to - from);
    surface.clear();
    drawPartitions(grid);
    drawLifelines(grid);
    drawOperations(grid);
    const arrows = inWindow.filter((row) => ys.has(row.from) && ys.has(row.to));
    const isBusy = !view.operation && arrows.length > OPAQUE_ARROWS;
    const transfers = isBusy ? view.model.transfers.during(from, to) : [];
    if (transfers.length > 0) drawTransferArrows(grid, transfers);
    else
      surface.faded(clamp(OPAQUE_ARROWS / arrows.length, 0.35, 1), () => drawArrows(grid, arrows));
    drawMarks(grid);
    const now = clamp(x(view.cursor.time), -2, surface.width + 2);
    surface.faded(0.6, () => surface.box(now, 0, surface.width - now, surface.height, PAPER));
    surface
      .path([
        { x: now, y: 0 },
        { x: now, y: surface.height - BOTTOM },
      ])
      .stroke(INK, 1.5);
    drawAxes(grid);
  }
}

/** Returns the peers to show: all, the operation's, or one peer and those it exchanges with. */
function lanes(view, messages) {
  if (view.operation && view.model.peers.size > 12) return view.participants.slice(0, MOST_LANES);
  if (!view.model.isCrowd && (view.peer === null || view.model.peers.size <= MOST_LANES)) {
    return [...view.model.peers.keys()];
  }
  const centre = view.peer ?? view.message?.from ?? view.model.peers.keys().next().value;
  const own = messages.filter((row) => row.from === centre || row.to === centre);
  return [...new Set([centre, ...own.flatMap((row) => [row.from, row.to])])].slice(0, MOST_LANES);
}

function drawPartitions({ surface, view, from, to, span }) {
  for (const fault of view.model.faults.during(from, to).filter((row) => row.sides)) {
    const [left, right] = span(fault);
    surface.faded(0.08, () => surface.box(left, 0, right - left, surface.height - BOTTOM, ALARM));
    surface.text(fault.kind, left + 4, 7, { size: 10, colour: ALARM, align: "left" });
  }
}

function drawLifelines({ surface, view: { model }, from, to, gap, ys, x, span }) {
  const thickness = clamp(gap / 3, 2, 7);
  const name = (text, [left, right], y, colour) => {
    const look = { size: 9.5, align: "left", colour, room: right - left - 4, halo: true };
    if (gap >= 16) surface.text(text, left + 2, y - thickness / 2 - 6, look);
  };
  for (const [peer, y] of ys) {
    surface.box(x(from), y - 0.5, x(to) - x(from), 1, FAINT);
    for (const role of model.roles.where("peer", peer).during(from, to)) {
      const [[left, right], { colour }] = [span(role), model.styles.roles.of(role.value)];
      surface.box(left, y - thickness / 2, right - left, thickness, colour);
      name(role.value, [left, right], y, colour === PLAIN.colour ? MUTED : INK);
    }
  }
  for (const fault of model.faults.during(from, to).filter((row) => CONDITIONS.has(row.kind))) {
    if (fault.kind === "unstarted") continue;
    const [left, right] = span(fault);
    for (const y of fault.peers.filter((peer) => ys.has(peer)).map((peer) => ys.get(peer))) {
      if (fault.kind === "down") surface.box(left, y - 4, right - left, 8, PAPER);
      const dashes = { down: [2, 4], paused: [8, 4], byzantine: [] }[fault.kind];
      surface
        .path([
          { x: left, y },
          { x: right, y },
        ])
        .stroke(ALARM, 1.5, dashes);
      name(CONDITIONS.get(fault.kind), [left, right], y + thickness + 12, ALARM);
    }
  }
}

/** Draws the history: each operation as a bar from its call to its result. */
function drawOperations({ surface, view, from, to, gap, ys, span }) {
  // A protocol's own operations, such as a term of office, overlap and would hide the roles.
  const isHistory = (row) => !row.name.includes("#");
  const operations = view.operation
    ? [view.operation]
    : view.model.operations.during(from, to).filter(isHistory);
  for (const row of operations.filter(({ peer }) => ys.has(peer)).slice(0, MOST_ARROWS)) {
    const [[left, right], y] = [span(row), ys.get(row.peer) + clamp(gap / 5, 2, 6)];
    const colour = row.impossible ? ALARM : ACCENT;
    if (right < left) continue;
    surface.box(left, y, Math.max(right - left, 2), row.impossible ? 5 : 3, colour);
    surface.target({ operation: row }, 4, { x: left, y }, { x: right, y });
    const call = row.result === null ? row.call : `${row.call} → ${row.result}`;
    const look = { size: 9.5, align: "left", colour, halo: true, room: right - left };
    if (row.impossible) {
      // A replay opens at the end of this bar, and what lies after the cursor is pale.
      const place =
        right > surface.width / 4
          ? { align: "right", room: right - LEFT }
          : { room: surface.width - left };
      const x = place.align ? right - 4 : left;
      surface.text(`✕ impossible: ${call}`, x, y + 11, { ...look, ...place, bold: true });
    } else if (gap >= 24) surface.text(call, left, y + 9, { ...look, optional: true });
  }
}

function drawArrows({ surface, view, ys, x }, messages) {
  for (const message of messages.filter((row) => isSampled(row, MOST_ARROWS / messages.length))) {
    const { colour, shape } = view.model.styles.types.of(message.type);
    const tail = { x: x(message.start), y: ys.get(message.from) };
    const end = message.end === null ? view.model.header.end : landing(message, view.model);
    const share = message.fate === "received" ? 1 : LOST_AT;
    const head = { x: x(end), y: tail.y + (ys.get(message.to) - tail.y) * share };
    const dashes = message.duplicate || message.end === null ? [4, 3] : [];
    surface.path([tail, head]).stroke(colour, message === view.message ? 3.5 : 1.1, dashes);
    if (view.model.tampering(message)) surface.shape(head, 5.5, SPIKES).fill(ALARM);
    if (message.fate === "dropped") surface.cross(head, 3, ALARM, 1.5);
    if (message.fate === "received") surface.shape(head, 2.8, shape).fill(colour);
    surface.target({ message }, 5, tail, head);
    if (messages.length <= MOST_NAMED) {
      const text = `${message.type} ${message.fields ?? ""}`.trim();
      const middle = between(tail, head, 0.55);
      surface.text(text, middle.x, middle.y, { size: 9.5, halo: true, room: 130, optional: true });
    }
  }
}

/** Draws the data that moves in a swarm, which its many small messages would hide. */
function drawTransferArrows({ surface, view, ys, x }, transfers) {
  const isOwn = (link) => view.peer === null || link.from === view.peer || link.to === view.peer;
  const links = transfers.filter((link) => ys.has(link.from) && ys.has(link.to) && isOwn(link));
  surface.faded(0.6, () => {
    for (const link of links.filter((row) => isSampled(row, MOST_ARROWS / links.length))) {
      const head = { x: x(link.end ?? view.model.header.end), y: ys.get(link.to) };
      surface.arrow({ x: x(link.start), y: ys.get(link.from) }, head, ACCENT);
    }
  });
  const hint = "transfers only: zoom in or hide types to see messages";
  surface.text(hint, surface.width / 3, 6, { size: 10, colour: MUTED, halo: true });
}

/** Marks decisions and invariant violations on the lines. */
function drawMarks({ surface, view, from, to, gap, ys, x }) {
  const notes = (view.operation ? view.notes : view.model.decisions).during(from, to);
  for (const note of notes) {
    const [left, y] = [x(note.start), ys.get(note.peer)];
    if (note.kind === "violation") {
      surface.box(left - 1.5, 0, 3, surface.height - BOTTOM, ALARM);
      surface.text("invariant violated", left - 5, 7, {
        colour: ALARM,
        bold: true,
        align: "right",
      });
    } else if (note.kind === "decision" && y !== undefined && notes.length <= MOST_RINGS) {
      surface
        .shape({ x: left, y }, Math.min(4, gap / 3))
        .fill(PAPER)
        .stroke(INK, 1.5);
      surface.target({ note }, 6, { x: left, y });
    }
  }
}

function drawAxes({ surface, view, from, to, gap, ys, x }) {
  surface.box(0, 0, LEFT - 2, surface.height, PAPER);
  [...ys].forEach(([peer, y], i) => {
    if (i % Math.ceil(9 / gap) !== 0) return;
    const look = { size: Math.min(12, Math.max(gap, 9)), align: "left", room: LEFT - 6 };
    surface.text(view.model.label(peer), 2, y, { ...look, bold: peer === view.peer });
    surface.target({ peer }, gap / 2, { x: 2, y }, { x: LEFT - 16, y });
  });
  const rough = ((to - from) * 110) / surface.width;
  const power = 10 ** Math.floor(Math.log10(rough));
  const round = rounded(power * [1, 2, 5, 10].find((factor) => factor * power >= rough));
  const step = Math.max(round, view.model.clock.finest);
  for (let tick = Math.ceil(from / step); tick * step <= to; tick++) {
    const label = view.model.clock.tick(tick * step);
    surface.box(x(tick * step), surface.height - BOTTOM, 1, 4, MUTED);
    surface.text(label, x(tick * step), surface.height - 7, { size: 10, colour: MUTED });
  }
}
