// Saves the large picture as a PNG file for slides, with its caption above and its legend below.
// The tables of the state panel are beside it, if they are on the screen.
//
// The picture is drawn again with more pixels but in the same units, so that every label stays
// where it is on the screen.

import { element } from "./dom.js";
import { spoken } from "./format.js";
import { drawSample, legendKeys } from "./legend.js";
import { ALARM, PAPER } from "./palette.js";
import { LINE, Surface, TEXT } from "./surface.js";

/** The width of the file in pixels, which is sharp on a projector whatever the window's size. */
const SLIDE_PIXELS = 2560;
const SLIDE_MARGIN = 12;
/** The room for a legend's sample, and after its text. */
const [SAMPLE_WIDTH, KEY_GAP] = [30, 14];

export function saveSlide(view, picture) {
  const link = element("a");
  const name = `${view.model.header.title} ${view.model.clock.moment(view.cursor.time)}`;
  link.download = `${name.replace(/[^\p{L}\p{N}.]+/gu, "-").slice(-100)}.png`;
  link.href = slideOf(view, picture).toDataURL();
  link.click();
}

function slideOf(view, picture) {
  const [{ surface }, sheet] = [picture, new Surface("canvas", "")];
  const { width, height, hairline } = surface;
  const state = stateBeside(surface);
  const [whole, tall] = [width + state.width, Math.max(height, state.height)];
  const scale = SLIDE_PIXELS / (whole + 2 * SLIDE_MARGIN) / window.devicePixelRatio;
  surface.resize(width, height, scale);
  surface.hairline = hairline;
  picture.draw(view);

  const { headings, top } = slideHeadings(sheet, view, whole);
  const keys = flowed(sheet, legendKeys(view.model, [surface]), whole);
  const bottom = top + tall + (keys.at(-1)?.y ?? 0) + LINE / 2 + SLIDE_MARGIN;
  sheet.resize(whole + 2 * SLIDE_MARGIN, bottom, scale);
  sheet.box(0, 0, sheet.width + 1, sheet.height + 1, PAPER);
  for (const { block, y, look } of headings) sheet.inscribe(block, { x: sheet.width / 2, y }, look);
  sheet.pen.drawImage(surface.node, SLIDE_MARGIN, top, width, height);
  state.draw(sheet, SLIDE_MARGIN + width, top + (tall - state.height) / 2);
  for (const { key, x, y, indent } of keys) {
    const point = { x: SLIDE_MARGIN + x, y: top + tall + y };
    drawSample(sheet, view.model, key, point);
    sheet.text(key.text, point.x + indent, point.y, { dx: 1 });
  }
  sheet.finish();

  surface.measure();
  picture.draw(view);
  return sheet.node;
}

/** Stacks the caption and any violation so far. The picture begins below them, at `top`. */
function slideHeadings(sheet, { model, captions, cursor }, wrap) {
  const headings = [];
  let top = SLIDE_MARGIN;
  const add = (text, look) => {
    const block = sheet.block(text, { ...look, wrap });
    headings.push({ block, y: top + block.height / 2, look });
    top += block.height + SLIDE_MARGIN;
  };
  const [caption] = captions.at(cursor);
  const [violation] = model.notes.where("kind", "violation").latest(cursor, 1);
  if (caption?.text) add(caption.text, { size: 1.25 * TEXT });
  if (violation) add(`✕ ${spoken(violation.text)}`, { colour: ALARM, bold: true });
  return { headings, top };
}

/** Returns the size of the visible state tables in the picture's units, and how to draw them. */
function stateBeside({ node, scale }) {
  const parts = [...node.getRootNode().querySelectorAll(".state:has(table) > *")].filter(isLaidOut);
  if (parts.length === 0) return { width: 0, height: 0, draw() {} };
  const boxes = parts.map((part) => part.getBoundingClientRect());
  const [{ left, top }] = boxes;
  return {
    width: SLIDE_MARGIN + (Math.max(...boxes.map((box) => box.right)) - left) / scale,
    height: (boxes.at(-1).bottom - top) / scale,
    draw({ pen }, x, y) {
      pen.save();
      pen.translate(x + SLIDE_MARGIN, y);
      pen.scale(1 / scale, 1 / scale);
      pen.translate(-left, -top);
      for (const part of parts) paintElement(pen, part);
      pen.restore();
    },
  };
}

function isLaidOut(node) {
  return node.getClientRects().length > 0;
}

/** Copies the browser's layout. The page's policy forbids the usual way, HTML in an SVG image. */
function paintElement(pen, node) {
  const style = window.getComputedStyle(node);
  for (const { x, y, width, height } of node.getClientRects()) {
    pen.beginPath();
    pen.roundRect(x, y, width, height, parseFloat(style.borderTopLeftRadius));
    Object.assign(pen, { fillStyle: style.backgroundColor, strokeStyle: style.borderTopColor });
    pen.fill();
    pen.setLineDash(style.borderTopStyle === "dashed" ? [3, 2] : []);
    if (style.borderTopStyle !== "none") pen.stroke();
    if (node.matches("canvas")) pen.drawImage(node, x, y, width, height);
  }
  for (const child of node.childNodes) {
    if (child.nodeType === child.TEXT_NODE) paintText(pen, child, style);
    else paintElement(pen, child);
  }
}

/** Places each character by itself, because a line may break anywhere. */
function paintText(pen, node, { color, fontStyle, fontWeight, fontSize, fontFamily }) {
  const font = `${fontStyle} ${fontWeight} ${fontSize} ${fontFamily}`;
  Object.assign(pen, { font, fillStyle: color, textAlign: "left", textBaseline: "middle" });
  const range = document.createRange();
  for (const { segment, index } of new Intl.Segmenter().segment(node.data)) {
    range.setStart(node, index);
    range.setEnd(node, index + segment.length);
    const { x, y, width, height } = range.getBoundingClientRect();
    pen.fillText(segment, x, y + height / 2 + 1);
    if (node.parentNode.closest(".differs")) pen.fillRect(x, y + height - 1, width, 1);
  }
}

/** Puts the legend's entries in lines of at most `width`. */
function flowed(sheet, keys, width) {
  let [x, y] = [0, LINE];
  return keys.map((key) => {
    const indent = { text: 0, line: SAMPLE_WIDTH }[key.kind] ?? SAMPLE_WIDTH / 2;
    const length = indent + sheet.widthOf(key.text);
    if (x > 0 && x + length > width) [x, y] = [0, y + LINE + 3];
    const placed = { key, x, y, indent };
    x += length + KEY_GAP;
    return placed;
  });
}
