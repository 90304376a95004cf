// The XOR tree of a Kademlia lookup. The document has laid it out, so this only paints its marks.

import { Way, between, nearestInBox } from "./geometry.js";
import { along } from "./labels.js";
import { ACCENT, ALARM, FAINT, INK, MUTED, PAPER, SHORTLIST, TINT } from "./palette.js";
import { LINE, Surface } from "./surface.js";
import { explainTypes, flights } from "./traffic.js";

/** The widths from which the columns have room for short texts, and for whole ones. */
const [TERSE, WORDY] = [440, 640];
/** The most height that a row takes. */
const ROW = 56;

/** From back to front. Rows are in the order of their last change. */
const PAINT_ORDER = ["bucket", "branch", "text", "key", "peer", "hop"];

export class XorTree {
  title = "XOR tree";
  surface = new Surface("canvas.xor-tree", "A lookup in the binary tree of all keys");

  draw(view) {
    const { surface } = this;
    surface.clear();
    const name = treeOf(view);
    const marks = view.model.staging.trees.where("operation", name).at(view.cursor);
    if (marks.length === 0) surface.notice("This operation has no tree here: replay it alone.");
    else new TreePainter(surface, view, name).paint(marks.map((row) => row.mark));
    surface.finish();
  }
}

/** Returns the peer whose tree is the large picture, if it is. */
export function treeOwner(view) {
  if (view.picture !== "xor-tree") return undefined;
  return view.model.operations.where("name", treeOf(view)).rows[0]?.peer;
}

/** Returns the leading bits that the keys of two peers share, which number the tree's buckets. */
export function sharedBits(model, one, other) {
  const bitsOf = (peer) => model.peers.get(peer)?.key * 2 ** 32;
  return Math.clz32(bitsOf(one) ^ bitsOf(other));
}

/** Names the chosen operation, or else the latest with a tree, preferably of the caption's peer. */
function treeOf({ model, operation, cursor, subject }) {
  if (operation) return operation.name;
  const hasTree = (row) => model.staging.trees.where("operation", row.name).rows.length > 0;
  const begun = model.operations.latest(cursor, Infinity);
  const isTold = (row) => row.peer === subject && hasTree(row);
  const { name } = begun.findLast(isTold) ?? begun.findLast(hasTree) ?? {};
  return name ?? model.staging.trees.rows[0]?.operation;
}

class TreePainter {
  #peers = new Map();

  constructor(surface, view, name) {
    Object.assign(this, { surface, view, name });
  }

  paint(marks) {
    const { surface, view, name } = this;
    const row = Math.min(
      ...marks.filter((it) => it.kind === "bucket").map((it) => it.bottom - it.top),
    );
    this.height = Math.min(surface.height - 4, ROW / row);
    this.hasWords = surface.width >= TERSE && row * this.height >= LINE;
    for (const kind of PAINT_ORDER)
      for (const mark of marks.filter((it) => it.kind === kind)) this[`${kind}Mark`](mark);
    this.#messages();
    const asker = view.model.label(view.model.operations.where("name", name).rows[0].peer);
    surface.explain(`bucket i: ${asker} knows n of m peers that share exactly i leading bits`);
    surface.explain(`thick frame: in the routing table of ${asker}`);
  }

  bucketMark({ top, bottom, text, brief = text, is_shaded: isShaded }) {
    const [corner, far] = [this.#point([0, top]), this.#point([1, bottom])];
    if (isShaded) this.surface.box(0, corner.y, far.x, far.y - corner.y, TINT);
    const fitting = this.surface.width < WORDY ? brief : text;
    this.#write(fitting, [0.997, (top + bottom) / 2], { dx: -1 });
  }

  branchMark({ points, leads_to_key: leadsToKey }) {
    const pen = leadsToKey ? [ALARM, 2.5] : [MUTED, 1.2];
    this.surface.path(points.map((point) => this.#point(point))).stroke(...pen);
  }

  textMark({ at, text }) {
    this.#write(text, at, { dx: 1, colour: MUTED });
  }

  keyMark({ at }) {
    this.#write("◆ key", at, { colour: ALARM, bold: true });
    this.surface.explain("path to the key", { line: { colour: ALARM, width: 2.5, dashes: [] } });
  }

  peerMark({ at, size, peer, state, is_contact: isContact, is_down: isDown }) {
    const { surface, view } = this;
    const height = Math.min(size[1] * this.height, 2 * LINE);
    const box = { ...this.#point(at), width: size[0] * surface.width, height };
    const listed = SHORTLIST.get(state);
    surface.rounded(box, 4).fill(listed?.colour ?? PAPER);
    surface.stroke(isContact ? INK : FAINT, isContact ? 2.5 : 1);
    if (isDown) surface.faded(0.6, () => surface.cross(box, height / 2));
    if (isDown) surface.explain("red cross: down");
    if (listed) surface.explain(listed.word, { role: { colour: listed.colour, glyph: "●" } });
    const [label, colour] = [view.model.label(peer), listed ? PAPER : INK];
    const texts = [`${label}${listed?.glyph ?? ""}`, label];
    const text = texts.find((it) => surface.widthOf(it) < box.width - 2);
    if (text) this.#write(text, at, { colour });
    surface.target({ peer }, box.width / 2, box);
    this.#peers.set(peer, box);
  }

  hopMark({ points, number }) {
    const [from, middle, to] = points.map((point) => this.#point(point));
    const way = new Way(from, to, between(between(from, to, 0.5), middle, 2));
    this.surface.arrow(way.points(), ACCENT, 2);
    // The middles of two arrows may coincide.
    if (this.hasWords) this.surface.label(String(number), along(way).on, { border: ACCENT });
    const line = { colour: ACCENT, width: 2, dashes: [] };
    this.surface.explain("route: the closest known peer, as it changes", { line });
  }

  #messages() {
    const { surface, view } = this;
    const isDrawn = ({ message: { operation, from, to } }) =>
      operation === this.name && this.#peers.has(from) && this.#peers.has(to);
    const drawn = flights(view).filter(isDrawn);
    for (const { message, share, isLost } of drawn) {
      const [sender, receiver] = [message.from, message.to].map((peer) => this.#peers.get(peer));
      // From edge to edge, so that the message covers neither name.
      const [from, to] = [nearestInBox(sender, receiver), nearestInBox(receiver, sender)];
      const point = between(from, to, share);
      const { colour, shape } = view.model.styles.types.of(message.type);
      surface.faded(0.45, () => surface.path([from, point]).stroke(colour));
      if (isLost) surface.cross(point, 4);
      else surface.shape(point, 5, shape).fill(colour).stroke(PAPER);
      surface.target({ message }, 8, point);
    }
    explainTypes(
      surface,
      view.model,
      drawn.map((flight) => flight.message),
    );
  }

  #write(text, at, look) {
    const { x, y } = this.#point(at);
    if (this.hasWords) this.surface.text(text, x, y, look);
  }

  #point([x, y]) {
    const { width, height } = this.surface;
    return { x: x * width, y: (height - this.height) / 2 + y * this.height };
  }
}
