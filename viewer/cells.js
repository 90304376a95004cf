// Rows of cells, such as logs and the blocks of a file: solid or dashed, coloured by label.

import { element } from "./dom.js";
import { MUTED, PAPER } from "./palette.js";
import { Surface } from "./surface.js";

/** Longer rows are drawn as strips without labels. */
const MOST_BOXES = 24;
const STRIP = { x: 0.5, y: 0.5, width: 259, height: 11 };

/** Returns the cell numbers that `values` cover together, so that their rows can be aligned. */
export function cellRange(values) {
  const end = Math.max(...values.map((value) => value.first + value.labels.length));
  const first = Math.min(...values.map((value) => value.first));
  // A long log is read at its end; a row of alike cells, such as blocks, is read whole.
  const isLog = values.some((value) => new Set(value.labels.filter(Boolean)).size > 1);
  const isAligned = values.every((value) => value.first + value.labels.length === end);
  return { first: isLog && !isAligned ? Math.max(first, end - MOST_BOXES) : first, end };
}

export function cellRow(model, value, range) {
  if (range.end - range.first > MOST_BOXES) {
    const solid = value.solid.filter(Boolean).length;
    const surface = new Surface("canvas.strip", `${solid} solid cells`);
    surface.resize(STRIP.width + 1, STRIP.height + 1);
    drawStrip(surface, model, value, STRIP, range);
    return element("span.cells", surface.node, `${solid}`);
  }
  const boxes = numbers(range).map((number) => {
    const label = value.labels[number - value.first];
    if (!label) return element("span.cell.gap");
    const box = element(
      `span.cell.${value.solid[number - value.first] ? "solid" : "dashed"}`,
      label,
    );
    box.style.setProperty("--colour", model.styles.cells.of(label).colour);
    box.title = `${number}: ${label}`;
    return box;
  });
  return element("span.cells", boxes);
}

export function cellNumbers(range) {
  if (range.end - range.first > MOST_BOXES) return `${range.first} to ${range.end - 1}`;
  return element(
    "span.cells",
    numbers(range).map((number) => element("span.cell.gap", number)),
  );
}

function numbers({ first, end }) {
  return Array.from({ length: end - first }, (_, i) => first + i);
}

/** Draws a solid cell in full height, and a dashed one in half. */
export function drawStrip(surface, model, value, box, range = cellRange([value])) {
  const { x, y, width, height } = box;
  const step = width / (range.end - range.first);
  surface.box(x, y, width, height, PAPER);
  value.labels.forEach((label, i) => {
    const [left, top] = [
      x + (value.first + i - range.first) * step,
      value.solid[i] ? 0 : height / 2,
    ];
    if (!label || left < x) return;
    surface.box(left, y + top, step + 0.3, height - top, model.styles.cells.of(label).colour);
  });
  const corners = [
    [0, 0],
    [1, 0],
    [1, 1],
    [0, 1],
    [0, 0],
  ];
  const outline = corners.map(([dx, dy]) => ({ x: x + dx * width, y: y + dy * height }));
  surface.path(outline).stroke(MUTED, 0.5);
}
