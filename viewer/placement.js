// Scales the document's layout to the canvas.
//
// In a crowd, peers are dots. The peers of the chosen operation are pulled out as labelled discs
// and pushed apart, because a lookup ends among neighbours that share a few pixels of the ring.

import { clamp } from "./format.js";
import { between } from "./surface.js";
import { prefixLength } from "./table.js";

const LARGEST_RADIUS = 34;
const PULLED_RADIUS = 15;
const MOST_PULLED = 60;

export class Placement {
  /** The true positions on the ring, in order, if the peers were spaced evenly. */
  #turns = [];

  constructor(view, width, height) {
    let peers = [...view.model.peers.values()];
    if (view.model.header.layout === "ring" && !view.model.isCrowd)
      peers = this.#spaceEvenly(peers);
    this.isRound = ["ring", "circle"].includes(view.model.header.layout);
    this.centre = { x: width / 2, y: height / 2 };
    const side = Math.min(width, height);
    const radius = view.model.isCrowd
      ? side / 16 / Math.sqrt(peers.length)
      : discRadius(peers, side);
    this.radius = clamp(radius, 1.6, LARGEST_RADIUS);
    const margin = view.model.isCrowd ? 34 : this.radius + 26;
    const box = this.isRound ? [side, side] : [width, height];
    this.reach = side / 2 - margin;
    const [xs, ys] = ["x", "y"].map((axis, i) => this.#scale(peers, axis, box[i] - 2 * margin));
    /** Where the layout puts each peer. */
    this.homes = new Map(peers.map((peer) => [peer.id, { x: xs(peer), y: ys(peer) }]));
    this.pulled = this.#pull(view, width, height);
  }

  /** Keeps the order on the ring but not the distances, or discs would cover each other. */
  #spaceEvenly(peers) {
    const turnOf = ({ x, y }) => (Math.atan2(x - 0.5, 0.5 - y) / (2 * Math.PI) + 1) % 1;
    const ordered = [...peers].sort((a, b) => turnOf(a) - turnOf(b));
    this.#turns = ordered.map(turnOf);
    return ordered.map(({ id }, rank) => {
      const angle = (2 * Math.PI * (rank + 0.5)) / peers.length;
      return { id, x: 0.5 + Math.sin(angle) / 2, y: 0.5 - Math.cos(angle) / 2 };
    });
  }

  #scale(peers, axis, length) {
    const reach = (most, peer) => Math.max(most, Math.hypot(peer.x - 0.5, peer.y - 0.5));
    const extreme = (pick) => peers.reduce((most, peer) => pick(most, peer[axis]), 0.5);
    const half = peers.reduce(reach, 0);
    const [low, high] = this.isRound ? [0.5 - half, 0.5 + half] : [Math.min, Math.max].map(extreme);
    return (peer) =>
      this.centre[axis] + ((peer[axis] - (low + high) / 2) / (high - low || 1)) * length;
  }

  #pull({ model, participants, progress }, width, height) {
    if (!model.isCrowd || model.isPlane) return new Map();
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

  /** Returns where a label goes that does not fit into its peer: outside a ring, else below. */
  beside(peer) {
    const point = this.of(peer);
    if (this.isRound) return between(this.centre, point, 1 + (this.radius + 14) / this.reach);
    return { x: point.x, y: point.y + this.radius + 9 };
  }

  radiusOf(peer) {
    return this.pulled.has(peer) ? PULLED_RADIUS : this.radius;
  }

  /** Returns the point `beyond` pixels outside the ring at `key`, clockwise from the top. */
  onRing(key, beyond) {
    const turns = this.#turns;
    const turn =
      turns.length > 0 ? prefixLength(turns, (other) => other < key) / turns.length : key;
    const [angle, distance] = [2 * Math.PI * turn, this.reach + beyond];
    return {
      x: this.centre.x + distance * Math.sin(angle),
      y: this.centre.y - distance * Math.cos(angle),
    };
  }

  /** Returns the segment between the rims of two peers, shifted to keep the directions apart. */
  lane(fromPeer, toPeer, shift = 0) {
    const [from, to] = [this.of(fromPeer), this.of(toPeer)];
    const length = Math.hypot(to.x - from.x, to.y - from.y);
    if (length === 0) {
      // A message to oneself leaves the rim and comes straight back.
      const rim = this.radiusOf(fromPeer);
      return [rim + 16, rim].map((away) => ({ x: from.x + away * 0.7, y: from.y - away * 0.7 }));
    }
    const [dx, dy] = [(to.x - from.x) / length, (to.y - from.y) / length];
    // The gap keeps the mark of a message that was just sent off its peer's label.
    const inset = (peer) => Math.min(this.radiusOf(peer) + 6, length / 2);
    return [inset(fromPeer), length - inset(toPeer)].map((along) => ({
      x: from.x + dx * along - dy * shift,
      y: from.y + dy * along + dx * shift,
    }));
  }
}

/** Returns a radius at which most discs do not touch. */
function discRadius(peers, side) {
  const gaps = peers.map((peer) => {
    const others = peers.filter((other) => other !== peer);
    return Math.min(...others.map((other) => Math.hypot(other.x - peer.x, other.y - peer.y)));
  });
  return Math.max(6, 0.19 * side * (gaps.sort((a, b) => a - b)[gaps.length >> 1] ?? 1));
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
