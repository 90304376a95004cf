// A canvas with the few marks that the pictures use, what a click on them means, and what the
// legend has to explain. Its unit grows with the player's font, so that text of the size `TEXT` is
// as large as the text around it. No text is smaller.

import { element } from "./dom.js";
import { angleOf, distanceOf, distanceToSegment, nearestInBox, polar } from "./geometry.js";
import { LabelPlacer, along } from "./labels.js";
import { ALARM, INK, MUTED, PAPER } from "./palette.js";

export const [TEXT, LINE] = [13, 15];
const MOST_PLACED = 200;
const MOST_MEASURED = 5000;

export class Surface {
  /** CSS pixels per unit. */
  scale = 1;
  resizes = 0;
  /** Only the large picture insists on its labels. */
  isLarge = false;
  /** The entries of the legend for what is drawn now. */
  keys = new Map();
  #targets = [];
  #labels = [];
  #texts = [];
  #widths = new Map();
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
    const scale = parseFloat(window.getComputedStyle(this.node).fontSize) / TEXT || 1;
    this.resize(this.node.clientWidth / scale, this.node.clientHeight / scale, scale);
  }

  resize(width, height, scale) {
    const pixels = window.devicePixelRatio * scale;
    Object.assign(this, { width, height, scale, resizes: this.resizes + 1 });
    /** The widest line that is drawn by the fast path for lines of at most a pixel. */
    this.hairline = 0.99 / pixels;
    [this.node.width, this.node.height] = [Math.round(width * pixels), Math.round(height * pixels)];
    this.#font = "";
    this.pen.setTransform(pixels, 0, 0, pixels, 0, 0);
    this.clear();
  }

  clear() {
    [this.#targets, this.#labels, this.#texts] = [[], [], []];
    this.keys.clear();
    this.placer = new LabelPlacer(this.width, this.height);
    this.pen.clearRect(0, 0, this.width + 1, this.height + 1);
  }

  /** Replaces the pixels within `reach` of a point by those of an equally large surface. */
  copy(source, { x, y }, reach) {
    const pixels = window.devicePixelRatio * this.scale;
    // An edge that cuts through pixels would leave a seam.
    const box = [x - reach, y - reach, 2 * reach, 2 * reach].map((it) => Math.round(it * pixels));
    this.pen.resetTransform();
    this.pen.clearRect(...box);
    this.pen.drawImage(source.node, ...box, ...box);
    this.pen.setTransform(pixels, 0, 0, pixels, 0, 0);
  }

  /** Adds `text` to the legend. `sample` has the style of a message `type`, a `role` or a `line`. */
  explain(text, sample = {}) {
    const [kind = "text"] = Object.keys(sample);
    this.keys.set(`${kind} ${text}`, { kind, text, style: sample[kind] });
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

  /** Starts one path of many lines: a stroke for each costs several times as much. */
  paths(lines) {
    this.pen.beginPath();
    for (const line of lines)
      line.forEach(({ x, y }, i) => (i ? this.pen.lineTo(x, y) : this.pen.moveTo(x, y)));
    return this;
  }

  rounded({ x, y, width, height }, radius) {
    this.pen.beginPath();
    this.pen.roundRect(x - width / 2, y - height / 2, width, height, radius);
    return this;
  }

  shape({ x, y }, radius, corners = null) {
    this.pen.beginPath();
    if (corners) for (const [dx, dy] of corners) this.pen.lineTo(x + dx * radius, y + dy * radius);
    else this.pen.arc(x, y, radius, 0, 2 * Math.PI);
    this.pen.closePath();
    return this;
  }

  /** Starts a path around `share` of a circle, clockwise from the turn `start`. */
  arc({ x, y }, radius, share, start = 0) {
    this.pen.beginPath();
    this.pen.arc(x, y, radius, (2 * start - 0.5) * Math.PI, (2 * (start + share) - 0.5) * Math.PI);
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

  arrow(points, colour, width = 1, dashes = []) {
    const [tip, size] = [points.at(-1), 6 + 1.8 * width];
    const shaft = points.filter((point, i) => i === 0 || distanceOf(point, tip) > size);
    const back = (turn, length) => polar(tip, angleOf(tip, shaft.at(-1)) + turn, length);
    this.path([...shaft, back(0, size * 0.8)]).stroke(colour, width, dashes);
    this.path([tip, back(0.4, size), back(-0.4, size)]).fill(colour);
    this.placer.avoid(points);
  }

  cross({ x, y }, size, colour = ALARM, width = 2) {
    for (const dy of [size, -size]) {
      this.path([
        { x: x - size, y: y - dy },
        { x: x + size, y: y + dy },
      ]).stroke(colour, width);
    }
  }

  /** Writes a line for which the caller has made room: around x, or in the direction `dx`. */
  text(text, x, y, look = {}) {
    const block = this.block(text.replaceAll("\n", " "), { ...look, wrap: Infinity });
    const box = { ...block, x: x + ((look.dx ?? 0) * block.width) / 2, y };
    this.placer.reserve(box);
    this.inscribe(block, box, look);
  }

  /**
   * Writes `text` at one of `spots` (labels.js), or else the text `shorter`. Those that are `needed`
   * go first, and the legend counts the ones that find no room. Others are just left out. A `stem`
   * joins the label to its anchor, and a click on it means `thing`.
   */
  label(text, spots, look = {}) {
    if (text && spots.length > 0) this.#labels.push({ text, spots, look });
  }

  /** Labels a line on itself, which is unambiguous, unless that would hide most of it. */
  labelWay(text, way, look) {
    if (!text) return;
    const [{ on, beside, outside }, { from, to }] = [along(way), way];
    const isLong =
      Math.abs(to.y - from.y) > 3 * LINE ||
      Math.abs(to.x - from.x) > 1.5 * this.widthOf(text, look) + 40;
    this.label(text, isLong ? [...on, ...beside] : [...outside, ...beside], look);
  }

  notice(text) {
    this.label(text, [{ x: this.width / 2, y: this.height / 2 }], { colour: MUTED });
  }

  /** Breaks `text` at spaces into lines of at most the width `wrap`, and measures them. */
  block(text, { size = TEXT, bold = false, wrap = 270 }) {
    const [lines, widthOf] = [[], (line) => this.widthOf(line, { size, bold })];
    for (const paragraph of text.split("\n")) {
      (widthOf(paragraph) <= wrap ? [paragraph] : paragraph.split(" ")).forEach((word, i) => {
        const fits = i > 0 && widthOf(`${lines.at(-1)} ${word}`) <= wrap;
        lines.push(fits ? `${lines.pop()} ${word}` : word);
      });
    }
    const height = (lines.length * size * LINE) / TEXT;
    return { lines, size, width: Math.max(...lines.map(widthOf)) + 4, height };
  }

  /** Writes a block around a point, above all marks. */
  inscribe({ lines, size, height }, { x, y }, look) {
    lines.forEach((line, i) => {
      this.#texts.push({
        ...look,
        line,
        size,
        x,
        y: y + height * ((i + 0.5) / lines.length - 0.5),
      });
    });
  }

  /** Ends a frame: places the labels, and paints all text. */
  finish() {
    const rank = ({ look }) => (look.needed ? 0 : 2) + (look.pale ? 1 : 0);
    const labels = this.#labels.sort((a, b) => rank(a) - rank(b));
    const lost = labels.filter(
      (label, i) => !(i < MOST_PLACED && this.#place(label)) && label.look.needed,
    );
    if (this.isLarge && lost.length > 0) this.explain(`labels without room: ${lost.length}`);
    Object.assign(this.pen, { textAlign: "center", textBaseline: "middle" });
    for (const { line, x, y, size, bold, pale, colour = INK } of this.#texts) {
      this.#useFont(size, bold);
      this.pen.fillStyle = pale ? "#757d88" : colour;
      this.pen.fillText(line, x, y + 0.5);
    }
  }

  #place({ text, spots, look }) {
    const block = this.block(text, look);
    const size = {
      width: block.width + (look.border ? 6 : 1),
      height: block.height + (look.border ? 4 : 0),
    };
    let box = this.placer.place(size, spots);
    if (!box && look.shorter)
      return this.#place({ text: look.shorter, spots, look: { ...look, shorter: null } });
    const [foot, isMoved] = [spots[0].anchor ?? spots[0], box === null];
    if (isMoved && look.needed && this.isLarge) box = this.placer.placeNear(size, foot);
    if (!box) return false;
    if (isMoved || look.stem) this.path([foot, nearestInBox(box, foot)]).stroke(MUTED, 0.75);
    this.faded(0.88, () =>
      this.rounded({ ...box, width: box.width - 2, height: box.height - 2 }, 4).fill(PAPER),
    );
    if (look.border) this.faded(look.pale ? 0.45 : 1, () => this.stroke(look.border));
    if (look.thing)
      this.target(
        look.thing,
        LINE / 2,
        polar(box, 0, -box.width / 2),
        polar(box, 0, box.width / 2),
      );
    this.inscribe(block, box, look);
    return true;
  }

  widthOf(text, { size = TEXT, bold = false } = {}) {
    const key = `${size} ${bold} ${text}`;
    if (!this.#widths.has(key)) {
      if (this.#widths.size > MOST_MEASURED) this.#widths.clear();
      this.#useFont(size, bold);
      this.#widths.set(key, this.pen.measureText(text).width);
    }
    return this.#widths.get(key);
  }

  /** Shortens the name of a peer, which may be a long key, to the width `room`. */
  fitted(name, room) {
    const width = this.widthOf(name, { bold: true });
    return width <= room
      ? name
      : `${name.slice(0, Math.max(0, (name.length * room) / width - 2))}…`;
  }

  #useFont(size, bold) {
    const font = `${bold ? "bold " : ""}${size}px system-ui, sans-serif`;
    // Setting a font is the slowest call of a frame, even if it is the same font.
    if (font !== this.#font) this.pen.font = this.#font = font;
  }

  /** Makes a click within `radius` of the segment, or of the point `from`, mean `thing`. */
  target(thing, radius, from, to = from) {
    this.#targets.push({ thing, radius, from, to });
  }

  /** Returns what the pointer is nearest to, or null. */
  thingAt({ offsetX, offsetY }) {
    const point = { x: offsetX / this.scale, y: offsetY / this.scale };
    let [best, least] = [null, Infinity];
    for (const { thing, radius, from, to } of this.#targets) {
      const distance = distanceToSegment(point, from, to);
      if (distance <= radius && distance < least) [best, least] = [thing, distance];
    }
    return best;
  }
}

let ruler = null;

/** Returns the width of `text` in ems, with which panels are laid out before they are shown. */
export function ems(text) {
  ruler ??= new Surface("canvas", "");
  return ruler.widthOf(text) / TEXT;
}
