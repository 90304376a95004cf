// Operation lanes: each peer's requests and intervals as thick bars, without messages.

import { TimeAxis, nameMargin } from "./axis.js";
import { bounds, clamp } from "./format.js";
import { around } from "./labels.js";
import { ACCENT, ALARM, FAINT, HIGHLIGHT, HIGHLIGHT_TINT, INK, PAPER, SHAPES } from "./palette.js";
import { drawConditions } from "./spacetime.js";
import { LINE, Surface } from "./surface.js";
import { groupBy, hasStarted, prefixLength } from "./table.js";

/** How many bars the window is fitted to, and how many are drawn however far it is zoomed out. */
const [FITTED_BARS, MOST_BARS] = [24, 400];

export class Lanes {
  title = "Lanes";
  surface = new Surface("canvas.lanes", "The requests of each peer, from call to result");

  draw(view) {
    const { surface } = this;
    const stretch = view.windowOn(barsAround(view));
    const bars = view.model.bars.during(stretch.from, stretch.to);
    if (bars.length > MOST_BARS) bars.length = MOST_BARS;
    const lanes = [...groupBy(bars, (bar) => bar.peer)]
      .sort(([a], [b]) => a - b)
      .map(([peer, own]) => ({ peer, tracks: tracksOf(own) }));
    const left = nameMargin(
      surface,
      view.model,
      lanes.map((lane) => lane.peer),
    );
    const axis = (this.axis = new TimeAxis(surface, view, stretch, left));
    const tracks = lanes.flatMap((lane) => lane.tracks);
    const gap = (axis.bottom - LINE) / Math.max(tracks.length, 1);
    const yOf = (track) => LINE + gap * (tracks.indexOf(track) + 0.5);
    const ys = new Map(lanes.map((lane) => [lane.peer, yOf(lane.tracks[0])]));
    surface.clear();
    axis.shade((fault) => fault.sides);
    for (const y of ys.values()) surface.box(left, y - 0.5, axis.right - left, 1, FAINT);
    drawConditions({ ...axis, ys });
    for (const track of tracks)
      for (const bar of track) drawBar(axis, bar, yOf(track), clamp(gap * 0.6, 2, 50));
    if (bars.length === MOST_BARS) surface.explain(`only the first ${MOST_BARS} bars: zoom in`);
    axis.draw();
    axis.drawNames(ys);
    surface.finish();
  }
}

/** Returns the interval of the bars nearest to the cursor. It moves half a window at a time. */
function barsAround({ model, cursor, extent }) {
  const [{ rows }, half] = [model.bars, FITTED_BARS / 2];
  const started = prefixLength(rows, (row) => hasStarted(row, cursor));
  const first = clamp((Math.round(started / half) - 1) * half, 0, rows.length - FITTED_BARS);
  const times = rows
    .slice(first, first + FITTED_BARS)
    .flatMap((row) => [row.start, row.end ?? row.start + 4 * model.latency]);
  const [start, end] = bounds(times).map((time) => clamp(time, extent.start, extent.end));
  return { start, end };
}

/** Distributes the bars of one peer, so that concurrent ones lie on different tracks. */
function tracksOf(bars) {
  const tracks = [];
  for (const bar of bars) {
    const free = tracks.find((track) => (track.at(-1).end ?? Infinity) <= bar.start);
    if (free) free.push(bar);
    else tracks.push([bar]);
  }
  return tracks;
}

function drawBar({ surface, view, span, x }, bar, y, height) {
  const [left, right] = span(bar);
  const box = { x: (left + right) / 2, y, width: Math.max(right - left, 4), height };
  const [fill, line, width] = bar.highlighted
    ? [HIGHLIGHT_TINT, bar.impossible ? ALARM : HIGHLIGHT, 3]
    : ["#d8eaf7", ACCENT, 1.2];
  surface
    .rounded(box, 4)
    .fill(fill)
    .stroke(line, width, bar.end === null ? [5, 3] : []);
  if (bar.end === null) surface.explain("dashed bar: not finished");
  surface.target({ note: bar }, height / 2, { x: left, y }, { x: right, y });
  const verdict = bar.impossible ? "✕ impossible" : null;
  const text = verdict ? `${verdict}: ${bar.label}` : bar.label;
  const look = { bold: bar.highlighted, pale: !hasStarted(bar, view.cursor), needed: true };
  if (!surface.isLarge) look.shorter = verdict ?? bar.label.split(":")[0];
  const block = surface.block(text, { ...look, wrap: Math.max(box.width - 6, 80) });
  surface.placer.reserve(box);
  if (block.width <= box.width && block.height <= height) surface.inscribe(block, box, look);
  else
    surface.label(
      text,
      [
        ...around(box, height / 2 + 3).slice(0, 2),
        ...around(box, box.width / 2 + 3, 0).slice(0, 2),
      ],
      look,
    );
  const points = view.model.drawn("linearization_point").where("name", bar.name).rows;
  const point = points.find((row) => row.start >= bar.start);
  if (!point) return;
  const mark = { x: x(point.start), y: y + height / 2 };
  // A write may take effect after it has returned.
  if (mark.x > right) surface.path([{ x: right, y: mark.y }, mark]).stroke(INK, 1, [2, 3]);
  surface.shape(mark, 5, SHAPES[1]).fill(INK).stroke(PAPER);
  surface.placer.reserveDisc(mark, 6);
  surface.explain("◆ linearization point");
}
