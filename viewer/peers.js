// The peers in the network picture: role, value, timer and faults.

import { clamp } from "./format.js";
import { ACCENT, ALARM, FAINT, INK, MUTED, PAPER, PLAIN, SPIKES } from "./palette.js";
import { drawStrip } from "./cells.js";
import { Watch } from "./dom.js";
import { Surface } from "./surface.js";
import { participants } from "./view.js";

/** The faults that strike single peers, and the word that marks each. */
export const CONDITIONS = new Map([
  ["down", "down"],
  ["paused", "paused"],
  ["byzantine", "Byzantine"],
  ["unstarted", "not started"],
]);

/** The smallest radii that hold three lines of text, and a label. */
const ROOMY = 25;
const LABELLED = 10;

/** Returns the kinds of fault, out of `CONDITIONS`, that each affected peer has at the cursor. */
export function conditionsAt({ model, cursor }) {
  const conditions = new Map();
  for (const fault of model.faults.at(cursor).filter((row) => CONDITIONS.has(row.kind))) {
    for (const peer of fault.peers) {
      conditions.set(peer, [...new Set(conditions.get(peer)).add(fault.kind)]);
    }
  }
  return conditions;
}

/** The dots of a crowd. They are kept as an image until a role, a fault or a place changes. */
export class Crowd {
  #image = new Surface("canvas", "");
  #watch = new Watch();

  draw(surface, view, places) {
    const { model, cursor } = view;
    const roles = model.roles.at(cursor);
    const moment = model.isPlane && cursor.time;
    if (this.#watch.hasChanged([places, moment, ...roles, ...model.faults.at(cursor)])) {
      const [roleOf, conditions] = [valuesByPeer(roles), conditionsAt(view)];
      this.#image.resize(surface.width, surface.height);
      for (const [peer, point] of places.homes) {
        const faults = conditions.get(peer) ?? [];
        drawDot(this.#image, model, {
          point,
          radius: places.radius,
          role: roleOf.get(peer),
          faults,
        });
      }
    }
    surface.pen.drawImage(this.#image.node, 0, 0, surface.width, surface.height);
    for (const [peer, point] of places.homes) surface.target({ peer }, 6, point);
  }
}

function valuesByPeer(states) {
  return new Map(states.map((row) => [row.peer, row.value]));
}

/** Draws every peer, or in a crowd those that stand out of it. */
export function drawPeers(surface, view, places) {
  const { model, cursor } = view;
  const byPeer = (table) => valuesByPeer(table.at(cursor));
  const detail = (table) => (model.isCrowd ? new Map() : byPeer(table));
  const [roles, conditions] = [byPeer(model.roles), conditionsAt(view)];
  const [captions, strips] = [detail(model.captions), detail(model.strips)];
  const countdowns = detail(model.countdowns);
  const chosen = view.peer === null ? [] : [view.peer];
  for (const peer of model.isCrowd
    ? new Set([...pulledSoFar(view, places), ...chosen])
    : model.peers.keys()) {
    const [point, radius] = [places.of(peer), places.radiusOf(peer)];
    const look = { point, radius, role: roles.get(peer), faults: conditions.get(peer) ?? [] };
    (radius < LABELLED ? drawDot : drawDisc)(surface, model, look);
    if (peer === view.peer) surface.shape(point, radius + 8).stroke(ACCENT, 2.5);
    surface.target({ peer }, Math.max(radius, 6), point);
    if (radius < LABELLED) {
      const { x, y } = places.beside(peer);
      surface.text(model.label(peer), x, y, { size: 10, halo: true, room: 60 });
      continue;
    }
    const field = captions.has(peer) && model.captions.where("peer", peer).rows[0].field;
    drawWords(
      surface,
      model.label(peer),
      field && `${field} ${captions.get(peer)}`,
      model.hasShapes ? { ...look, role: null } : look,
    );
    if (countdowns.has(peer) && !look.faults.includes("down")) {
      drawCountdown(surface, countdowns.get(peer), cursor.time, look);
    }
    if (strips.has(peer) && radius < ROOMY) {
      const box = { x: point.x - radius, y: point.y - radius - 9, width: 2 * radius, height: 6 };
      drawStrip(surface, model, strips.get(peer), box);
    }
  }
}

/** Returns the pulled-out peers that the operation has reached by now. */
export function pulledSoFar(view, places) {
  if (places.pulled.size === 0) return [];
  const reached = participants(view.operation, view.messages.latest(view.cursor, Infinity));
  return reached.filter((peer) => places.pulled.has(peer));
}

function drawDisc(surface, model, { point, radius, role, faults }) {
  const { colour, shape } = role === undefined ? PLAIN : model.styles.roles.of(role);
  if (faults.includes("byzantine")) surface.shape(point, radius, SPIKES).fill(ALARM);
  if (faults.includes("unstarted")) {
    surface.shape(point, radius).stroke(FAINT, 1.5);
  } else if (faults.includes("down")) {
    surface.shape(point, radius).fill(PAPER).stroke(MUTED, 1.5);
    surface.cross(point, radius * 0.7, FAINT, 3);
  } else {
    const [width, dashes] = faults.includes("paused") ? [3, [5, 4]] : [0.75, []];
    surface
      .shape(point, radius, model.hasShapes ? shape : null)
      .fill(colour)
      .stroke(MUTED, width, dashes);
  }
}

/** Draws a peer that is too small for words, so its shape tells the role. */
function drawDot(surface, model, { point, radius, role, faults }) {
  const { colour, shape } = role === undefined ? PLAIN : model.styles.roles.of(role);
  const size = Math.max(radius, 3);
  if (faults.includes("unstarted")) return surface.shape(point, radius).stroke(FAINT);
  if (faults.includes("down")) return surface.cross(point, size * 0.8, INK, 1);
  if (faults.includes("byzantine")) return surface.shape(point, size + 1, SPIKES).fill(ALARM);
  if (faults.includes("paused")) return surface.shape(point, size).stroke(INK, 1, [2, 2]);
  // A pale dot needs an outline, and a thousand outlines would merge into one line.
  if (radius >= 3) surface.shape(point, radius, shape).fill(colour).stroke(MUTED, 0.75);
  else surface.shape(point, radius, shape).fill(colour === PLAIN.colour ? MUTED : colour);
}

function drawWords(surface, label, caption, { point: { x, y }, radius, role, faults }) {
  const colour = faults.includes("down") ? MUTED : INK;
  let below = y + radius + (faults.includes("byzantine") ? radius * 0.3 : 2) + 9;
  if (radius >= ROOMY) {
    // A caption that is cut short loses its value, which the state panel has in full.
    const fits = caption && surface.measureText(caption, 10.5) <= (role ? 1.75 : 2) * radius;
    const lines = [role, fits && caption].filter(Boolean);
    const top = y - 6.5 * lines.length;
    surface.text(label, x, top, { size: 14, bold: true, colour, room: 1.6 * radius });
    lines.forEach((line, i) => {
      surface.text(line, x, top + 14 + 12 * i, { size: 10.5, colour, room: (2 - i / 4) * radius });
    });
  } else {
    surface.text(label, x, y, { size: 10, bold: true, colour, room: 2.2 * radius });
    if (role) {
      surface.text(role, x, below, { size: 9.5, colour, halo: true, room: 64 });
      below += 11;
    }
  }
  const words = faults.map((kind) => CONDITIONS.get(kind)).join(", ");
  if (words) surface.text(words, x, below, { colour: ALARM, bold: true, halo: true });
}

function drawCountdown(surface, { set, due }, time, { point, radius }) {
  const left = clamp((due - time) / (due - set || 1), 0, 1);
  surface.arc(point, radius + 3, left).stroke(INK, clamp(radius / 10, 1.5, 3));
}
