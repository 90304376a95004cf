// The network picture: partitions and load at the back, then links, messages and peers.

import { Watch } from "./dom.js";
import { ALARM, FAINT, INK, SHAPES, SHORTLIST, sideColour } from "./palette.js";
import { Crowd, drawPeers, pulledSoFar } from "./peers.js";
import { Placement } from "./placement.js";
import { PlanePlacement, drawPlane } from "./plane.js";
import { between, hull } from "./geometry.js";
import { around } from "./labels.js";
import { drawEdges, drawGroups, drawRing, drawRingMarks } from "./overlay.js";
import { Surface } from "./surface.js";
import { drawHistory, drawLinks, drawMessages, drawTransfers, isSharing } from "./traffic.js";

/** How far back the load of a peer is counted, in median latencies. */
const LOAD_SPAN = 10;

export class Network {
  title = "Network";
  surface = new Surface("canvas.network", "The peers and the messages between them");
  #watch = new Watch();
  #crowd = new Crowd();
  #places = null;

  draw(view) {
    const [surface, places] = [this.surface, this.#place(view)];
    surface.clear();
    if (places.ring) drawRing(surface, view, places);
    if (view.model.isPlane) drawPlane(surface, view, places);
    const partitions = view.model.partitions.at(view.cursor);
    for (const fault of partitions) drawSides(surface, fault, places, view.model.isCrowd);
    if (view.model.isCrowd && !view.model.isPlane && !isSharing(view))
      drawLoad(surface, view, places);
    drawGroups(surface, view, places);
    drawLinks(surface, view, places);
    drawEdges(surface, view, places);
    for (const peer of pulledSoFar(view, places)) {
      surface.path([places.of(peer), places.homes.get(peer)]).stroke(FAINT, 1, [2, 3]);
    }
    (view.operation ? drawHistory : drawTransfers)(surface, view, places);
    if (places.ring) drawRingMarks(surface, view, places);
    drawMessages(surface, view, places);
    if (view.model.isCrowd) this.#crowd.draw(surface, view, places);
    drawPeers(surface, view, places);
    if (view.operation) drawOperation(surface, view, places);
    for (const fault of view.model.isCrowd ? [] : partitions) drawSideNames(surface, fault, places);
    surface.finish();
  }

  #place(view) {
    const { width, height } = this.surface;
    const rows = view.model.staging.rowsAt(view.cursor);
    if (this.#watch.hasChanged([view.model, view.operation, width, height, ...rows])) {
      this.#places = new (view.model.isPlane ? PlanePlacement : Placement)(view, width, height);
    }
    if (view.model.isPlane) this.#places.move(view);
    return this.#places;
  }
}

function drawSides(surface, fault, places, isCrowd) {
  const reach = places.radius + (isCrowd ? 4 : 11);
  surface.explain("shaded: sides of the partition");
  fault.sides.forEach((peers, side) => {
    const [points, colour] = [peers.map((peer) => places.of(peer)), sideColour(side)];
    surface.faded(0.16, () => {
      // The sides of a crowd are interleaved, so each peer is shaded by itself.
      if (isCrowd)
        for (const point of points)
          surface.shape(point, reach, SHAPES[side % SHAPES.length]).fill(colour);
      else surface.path(hull(points, reach)).fill(colour);
    });
  });
}

function drawSideNames(surface, fault, places) {
  fault.sides.forEach((peers, side) => {
    for (const peer of peers) {
      const spots = around(places.of(peer), places.radius + 6, places.outward(peer));
      surface.label(`side ${side + 1}`, spots, { border: sideColour(side) });
    }
  });
}

function drawBadge(surface, point, text, colour) {
  surface.label(text, [point, ...around(point, 1)], { bold: true, border: colour });
}

/** Draws each peer's recent messages: as a bar that points out of a ring, or else upwards. */
function drawLoad(surface, view, places) {
  const [{ model, cursor }, loads] = [view, new Map()];
  for (const message of model.messages.during(
    cursor.time - LOAD_SPAN * model.latency,
    cursor.time,
  )) {
    if (!view.shows(message)) continue;
    loads.set(message.from, (loads.get(message.from) ?? 0) + 1);
    loads.set(message.to, (loads.get(message.to) ?? 0) + 1);
  }
  const top = [...loads.values()].reduce((most, load) => Math.max(most, load), 10);
  // One path for all peers: a stroke for each costs several times as much.
  surface.path([]);
  for (const [peer, load] of loads) {
    const home = places.homes.get(peer) ?? places.centre;
    const tip = places.isRound
      ? between(places.centre, home, 1 + (4 + (20 * load) / top) / places.reach)
      : { x: home.x, y: home.y - places.radius - 1 - (4 * places.radius * load) / top };
    surface.pen.moveTo(home.x, home.y);
    surface.pen.lineTo(tip.x, tip.y);
  }
  surface.stroke("#9aa4b2", surface.hairline);
  const span = model.clock.length(LOAD_SPAN * model.latency);
  if (loads.size > 0) surface.explain(`grey bars: messages per peer in the last ${span}`);
}

/** Marks the peer that runs the operation, the target, and the state of each shortlisted peer. */
function drawOperation(surface, view, places) {
  const { peer, target } = view.operation;
  const [origin, rim] = [places.of(peer), places.radiusOf(peer)];
  surface.shape(origin, rim + 1).stroke(INK, 3);
  surface.explain("thick ring: runs the operation");
  if (target !== null && places.ring) {
    const tail = places.onRing(target, 26);
    surface.arrow([tail, places.onRing(target, 2)], ALARM, 3);
    surface.label("target", around(tail, 6, 0), { colour: ALARM, bold: true, needed: true });
  }
  const [progress] = view.progress.latest(view.cursor, 1);
  const reached = pulledSoFar(view, places);
  progress?.shortlist.forEach((listed, i) => {
    const [{ x, y }, radius] = [places.of(listed), places.radiusOf(listed)];
    const state = SHORTLIST.get(progress.states[i]);
    if (!state || (view.model.isCrowd && !reached.includes(listed))) return;
    if (i === 0) surface.shape({ x, y }, radius + 3).stroke(ALARM, 2.5, [5, 3]);
    if (i === 0) surface.explain("dashed ring: closest so far");
    drawBadge(
      surface,
      { x: x + radius * 0.72 + 11, y: y - radius * 0.72 - 11 },
      state.glyph,
      state.colour,
    );
  });
}
