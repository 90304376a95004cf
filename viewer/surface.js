// A canvas in CSS pixels, with the few marks that the pictures use and what a click on them means.

import { element } from "./dom.js";
import { clamp } from "./format.js";
import { ALARM, INK, PAPER } from "./palette.js";

export class Surface {
  #targets = [];
  #taken = [];
  #font = "";

  constructor(selector, description) {
    this.node = element(selector);
    this.node.setAttribute("role", "img");
    this.node.setAttribute("aria-label", description);
    this.pen = this.node.getContext("2d");
    this.width = this.height = 0;
  }

  /** Takes the size that the layout gives. Reading it forces a layout, so frames do not. */
  measure() {
    this.resize(this.node.clientWidth, this.node.clientHeight);
  }

  resize(width, height) {
    const scale = window.devicePixelRatio;
    [this.width, this.height] = [width, height];
    [this.node.width, this.node.height] = [Math.round(width * scale), Math.round(height * scale)];
    this.#font = "";
    this.pen.setTransform(scale, 0, 0, scale, 0, 0);
  }

  clear() {
    [this.#targets, this.#taken] = [[], []];
    this.pen.clearRect(0, 0, this.width, this.height);
  }

  /** Makes the marks of `draw` translucent. */
  faded(alpha, draw) {
    const before = this.pen.globalAlpha;
    this.pen.globalAlpha = before * alpha;
    draw();
    this.pen.globalAlpha = before;
  }

  /** Starts a path through `points`, or around a circle or a shape, for `fill` and `stroke`. */
  path(points) {
    this.pen.beginPath();
    for (const { x, y } of points) this.pen.lineTo(x, y);
    return this;
  }

  shape({ x, y }, radius, corners = null) {
    this.pen.beginPath();
    if (corners) for (const [dx, dy] of corners) this.pen.lineTo(x + dx * radius, y + dy * radius);
    else this.pen.arc(x, y, radius, 0, 2 * Math.PI);
    this.pen.closePath();
    return this;
  }

  /** Starts a path around `share` of a circle, clockwise from the top. */
  arc({ x, y }, radius, share) {
    this.pen.beginPath();
    this.pen.arc(x, y, radius, -Math.PI / 2, (2 * share - 0.5) * Math.PI);
    return this;
  }

  fill(colour) {
    this.pen.fillStyle = colour;
    this.pen.fill();
    return this;
  }

  stroke(colour, width = 1, dashes = []) {
    Object.assign(this.pen, { strokeStyle: colour, lineWidth: width, lineJoin: "round" });
    this.pen.setLineDash(dashes);
    this.pen.stroke();
    return this;
  }

  box(x, y, width, height, colour) {
    this.pen.fillStyle = colour;
    this.pen.fillRect(x, y, width, height);
  }

  arrow(from, to, colour, width = 1) {
    const angle = Math.atan2(to.y - from.y, to.x - from.x);
    const size = 6 + 1.5 * width;
    const back = (turn, length) => ({
      x: to.x - length * Math.cos(angle + turn),
      y: to.y - length * Math.sin(angle + turn),
    });
    this.path([from, back(0, size * 0.8)]).stroke(colour, width);
    this.path([to, back(0.45, size), back(-0.45, size)]).fill(colour);
  }

  cross({ x, y }, size, colour = ALARM, width = 2) {
    for (const dy of [size, -size]) {
      this.path([
        { x: x - size, y: y - dy },
        { x: x + size, y: y + dy },
      ]).stroke(colour, width);
    }
  }

  /**
   * Writes one line. With `halo` it is readable over other marks, `room` limits its width, and an
   * `optional` line is left out if it would cover an earlier one.
   */
  text(text, x, y, look = {}) {
    const { size = 11, colour = INK, align = "center", bold, halo, room, optional } = look;
    const pen = this.pen;
    this.#useFont(size, bold);
    Object.assign(pen, { textAlign: align, textBaseline: "middle", fillStyle: colour });
    const fitted = room === undefined ? text : this.#fit(text, room);
    const half = pen.measureText(fitted).width / 2;
    if (align === "center") x = clamp(x, half + 1, this.width - half - 1);
    const box = { x: x + { left: half, center: 0, right: -half }[align], y, half, size };
    const covers = (other) =>
      Math.abs(other.x - box.x) < other.half + half + 2 &&
      2 * Math.abs(other.y - y) < other.size + size;
    if (optional && this.#taken.some(covers)) return;
    this.#taken.push(box);
    if (halo) {
      Object.assign(pen, { strokeStyle: PAPER, lineWidth: 3, lineJoin: "round" });
      pen.setLineDash([]);
      pen.strokeText(fitted, x, y);
    }
    pen.fillText(fitted, x, y);
  }

  /** Returns the width of `text` in pixels. */
  measureText(text, size) {
    this.#useFont(size, false);
    return this.pen.measureText(text).width;
  }

  #useFont(size, bold) {
    const font = `${bold ? "bold " : ""}${size}px system-ui, sans-serif`;
    // Setting a font is the slowest call of a frame, even if it is the same font.
    if (font !== this.#font) this.pen.font = this.#font = font;
  }

  #fit(text, room) {
    const width = this.pen.measureText(text).width;
    if (width <= room) return text;
    const kept = Math.floor((text.length * room) / width) - 2;
    return kept > 0 ? `${text.slice(0, kept)}…` : "";
  }

  /** Makes a click within `radius` of the segment, or of the point `from`, mean `thing`. */
  target(thing, radius, from, to = from) {
    this.#targets.push({ thing, radius, from, to });
  }

  /** Returns what the pointer is nearest to, or null. */
  thingAt({ offsetX: x, offsetY: y }) {
    let [best, least] = [null, Infinity];
    for (const { thing, radius, from, to } of this.#targets) {
      const [dx, dy] = [to.x - from.x, to.y - from.y];
      const along = ((x - from.x) * dx + (y - from.y) * dy) / (dx * dx + dy * dy || 1);
      const point = between(from, to, clamp(along, 0, 1));
      const distance = Math.hypot(x - point.x, y - point.y);
      if (distance <= radius && distance < least) [best, least] = [thing, distance];
    }
    return best;
  }
}

export function between(from, to, share) {
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}
