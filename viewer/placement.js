// Scales the document's places to the canvas, and chooses the size of the peers.
//
// In a crowd, peers are dots. The peers of the chosen operation are pulled out as labelled discs
// and pushed apart, because a lookup ends among neighbours that share a few pixels of the ring.

import { bounds, clamp } from "./format.js";
import { Way, angleOf, between, controlPoint, polar } from "./geometry.js";
import { distanceOf, distanceToSegment } from "./geometry.js";
import { RingScale } from "./ring.js";

const LARGEST_RADIUS = 44;
const PULLED_RADIUS = 20;
const MOST_PULLED = 60;

export class Placement {
  /** Where the layout puts each peer. */
  homes = new Map();
  /** The scale of the ring, if there is one. */
  ring = null;

  constructor(view, width, height) {
    const { model, cursor } = view;
    const [places, { arrangement }] = [model.staging.placesAt(cursor), model.staging];
    Object.assign(this, {
      width,
      height,
      isCrowd: model.isCrowd,
      isRound: arrangement === "ring" || arrangement === "circle",
      centre: { x: width / 2, y: height / 2 },
    });
    /** The room beyond the discs, for outlines and labels. */
    this.margin = Math.min(model.draws("group") ? 42 : 26, height / 11);
    if (arrangement === "ring") this.#onRing(places, model.draws("ring_mark", "ring_arc"));
    else if (arrangement === "circle") this.#inCircle(places);
    else if (arrangement === "grid") this.#inGrid(places);
    this.pulled = this.#pull(view, width, height);
  }

  /** Chooses the radius of `count` discs, and the `reach` of the circle on which they stand. */
  #round(count, largest) {
    const side = Math.min(this.width, this.height);
    const sine = (count > 24 ? 0.72 : 0.6) * Math.sin(Math.PI / Math.max(count, 5));
    this.radius = clamp(((side / 2 - this.margin) * sine) / (1 + sine), 1.6, largest);
    this.reach = Math.max(1, side / 2 - this.margin - this.radius);
  }

  #inCircle(places) {
    this.#round(places.length, LARGEST_RADIUS);
    // A wide canvas stretches the circle, which leaves more room for messages.
    const stretch = clamp(
      (this.width / 2 - this.radius - 70) / this.reach,
      1,
      this.height < 250 ? 2.2 : 1.3,
    );
    const reach = places.length > 1 ? this.reach : 0;
    this.#scale(places, { x: 0, y: 0 }, reach * stretch, reach);
  }

  #onRing(places, hasKeys) {
    this.#round(places.length, hasKeys ? Math.min(20, this.height / 26) : LARGEST_RADIUS - 6);
    this.ring = new RingScale(places.map((place) => place.turns).filter(Boolean));
    if (this.ring.isEmpty) this.reach += this.radius;
    this.#scale(places, { x: 0, y: 0 }, this.reach, this.reach);
    while (this.#isTight(2.2)) this.radius -= 1;
  }

  /** Stretches the cells over the canvas, with the largest discs that leave room for arrows. */
  #inGrid(places) {
    const side = Math.min(this.width, this.height);
    const [[left, right], [top, bottom]] = ["x", "y"].map((axis) =>
      bounds(places.map((place) => place[axis])),
    );
    const middle = { x: (left + right) / 2, y: (top + bottom) / 2 };
    this.radius = this.isCrowd
      ? Math.max(1.6, side / 3.2 / Math.sqrt(places.length))
      : Math.min(LARGEST_RADIUS, side / 7);
    for (; ; this.radius -= 2) {
      const room = (length) => length - 2 * (this.radius + this.margin);
      const [wide, high] = [room(this.width), room(this.height)];
      this.#scale(places, middle, wide / (right - left || 1), high / (bottom - top || 1));
      if (!this.#isTight(3)) break;
    }
  }

  #scale(places, middle, wide, high) {
    const { x, y } = this.centre;
    for (const { peer, ...place } of places) {
      const offset = (axis) => place[axis] - middle[axis];
      this.homes.set(peer, { x: x + offset("x") * wide, y: y + offset("y") * high });
    }
  }

  /** Returns whether two discs that could be smaller are closer than so many `radii`. */
  #isTight(radii) {
    if (this.isCrowd || this.radius < 8) return false;
    const points = [...this.homes.values()];
    return points.some((a) =>
      points.some((b) => a !== b && distanceOf(a, b) < radii * this.radius),
    );
  }

  #atTurn(turn, distance) {
    return polar(this.centre, 2 * Math.PI * (turn - 0.25), distance);
  }

  #pull({ model, participants, progress }, width, height) {
    if (!model.isCrowd || model.isPlane || height < 250) return new Map();
    if (!participants || participants.length > MOST_PULLED) return new Map();
    const known = participants.filter((peer) => this.homes.has(peer));
    // Inside a ring there is room for the operation's own peer in the middle.
    const inward = (i) => (this.isRound ? (i === 0 ? 1 : 0.2) : 0);
    const points = known.map((peer, i) => between(this.homes.get(peer), this.centre, inward(i)));
    // The operation's own peer stays in the middle, and the peer that it finds stays at the target.
    const pinned = [0, known.indexOf(progress.rows.at(-1)?.shortlist[0])].filter(
      (i) => this.isRound && points[i],
    );
    const pins = pinned.map((i) => [points[i], { ...points[i] }]);
    for (let round = 0; round < 80; round++) {
      separate(points, 2 * PULLED_RADIUS + 10);
      for (const [point, pin] of pins) Object.assign(point, pin);
      for (const point of points) Object.assign(point, this.#inside(point, width, height));
    }
    return new Map(known.map((peer, i) => [peer, points[i]]));
  }

  #inside(point, width, height) {
    const gap = PULLED_RADIUS + 10;
    if (!this.isRound) {
      return { x: clamp(point.x, gap, width - gap), y: clamp(point.y, gap, height - gap) };
    }
    const distance = Math.hypot(point.x - this.centre.x, point.y - this.centre.y);
    return between(this.centre, point, Math.min(1, (this.reach - gap) / (distance || 1)));
  }

  /** Returns where `peer` is drawn. Rows may name a peer before its own row is appended. */
  of(peer) {
    return this.pulled.get(peer) ?? this.homes.get(peer) ?? this.centre;
  }

  /** Returns the direction in which the labels of `peer` go: out of a ring, else down. */
  outward(peer) {
    return this.isRound ? angleOf(this.centre, this.of(peer)) : Math.PI / 2;
  }

  radiusOf(peer) {
    return this.pulled.has(peer) ? PULLED_RADIUS : this.radius;
  }

  /** Returns the point `beyond` pixels outside the ring at `key`, clockwise from the top. */
  onRing(key, beyond) {
    return this.#atTurn(this.ring.drawn(key), this.reach + beyond);
  }

  /**
   * Returns the way between two peers, from `gap` beyond their rims and around the peers between
   * them. `shift` keeps the two directions apart.
   */
  way(fromPeer, toPeer, { shift = 0, gap = 7 } = {}) {
    const [from, to] = [this.of(fromPeer), this.of(toPeer)];
    const length = distanceOf(from, to);
    if (length === 0) {
      const rim = this.radiusOf(fromPeer) + gap;
      return new Way(polar(from, -1.2, rim), polar(from, -0.4, rim), polar(from, -0.8, rim + 40));
    }
    const bend = this.detour(from, to);
    const control = controlPoint(from, to, bend);
    const [start, end] = [
      [fromPeer, from],
      [toPeer, to],
    ].map(([peer, point]) => {
      const rim = polar(
        point,
        angleOf(point, control),
        Math.min(this.radiusOf(peer) + gap, length / 2),
      );
      return polar(rim, angleOf(from, to) + Math.PI / 2, shift);
    });
    return new Way(start, end, bend ? control : null);
  }

  /** Returns how far a way bends to miss other peers: inwards in a ring or at an edge, else up. */
  detour(from, to) {
    const blocks = (point) =>
      point !== from && point !== to && distanceToSegment(point, from, to) < this.radius + 2;
    if (this.isCrowd || ![...this.homes.values()].some(blocks)) return 0;
    const [left, right] = [1, -1].map((bend) =>
      distanceOf(controlPoint(from, to, bend), this.centre),
    );
    const bend = this.radius + 6 + distanceOf(from, to) / 20;
    const turnsIn = this.isRound || Math.min(from.y, to.y, this.width - from.x) < bend + 10;
    const isLeft = turnsIn ? left < right : (to.x - from.x || to.y - from.y) > 0;
    return isLeft ? bend : -bend;
  }
}

function separate(points, distance) {
  points.forEach((a, i) => {
    for (const b of points.slice(i + 1)) {
      const gap = Math.hypot(b.x - a.x, b.y - a.y);
      if (gap >= distance) continue;
      // Points that nearly coincide part in a direction that depends on their order.
      const angle = gap < 4 ? 2.4 * i : Math.atan2(b.y - a.y, b.x - a.x);
      const [dx, dy] = [Math.cos(angle), Math.sin(angle)].map((d) => (d * (distance - gap)) / 2);
      [a.x, a.y, b.x, b.y] = [a.x - dx, a.y - dy, b.x + dx, b.y + dy];
    }
  });
}
