// Colours and shapes. The colours are Okabe and Ito's, which stay distinct under colour blindness,
// and each comes with a shape or a word, so that colour is never the only cue.

export const INK = "#1c2128";
export const MUTED = "#5b6470";
export const FAINT = "#c9cfd8";
export const PAPER = "#ffffff";
export const ALARM = "#b3261e";
export const ACCENT = "#0072b2";
export const TINT = "#e9edf3";
export const [HIGHLIGHT, HIGHLIGHT_TINT] = ["#d55e00", "#fde5cf"];

/** The states of a shortlisted peer, by the letters of the `progress` table. */
export const SHORTLIST = new Map([
  ["h", { word: "unasked", glyph: "·", colour: MUTED }],
  ["w", { word: "asked", glyph: "?", colour: "#6f42c1" }],
  ["s", { word: "slow", glyph: "!", colour: "#a36f00" }],
  ["a", { word: "answered", glyph: "✓", colour: "#007a59" }],
  ["f", { word: "failed", glyph: "✕", colour: ALARM }],
]);

const STRONG = ["#0072b2", "#e69f00", "#009e73", "#cc79a7", "#56b4e9", "#d55e00", "#333333"];
// Tints on which black text is readable.
const NEUTRAL = "#dde3ec";
const ROLES = ["#f3bd6a", "#7cc4ee", "#e3a9cb", "#c3b8f0"];
const KNOWN_ROLES = new Map([
  ["leader", "#7fd1a8"],
  ["seeder", "#7fd1a8"],
  ["candidate", "#e8df6b"],
  ["follower", NEUTRAL],
  ["leecher", NEUTRAL],
]);
const CELLS = ["#7fc6ee", "#f0b840", "#66c5ab", "#e0afca", "#f0e442", "#e69e66"];

// Corners of each shape, for a radius of 1. A circle has none.
export const SHAPES = [
  null,
  [
    [0, -1.3],
    [1.3, 0],
    [0, 1.3],
    [-1.3, 0],
  ],
  [
    [-0.9, -0.9],
    [0.9, -0.9],
    [0.9, 0.9],
    [-0.9, 0.9],
  ],
  [
    [0, -1.3],
    [1.2, 0.9],
    [-1.2, 0.9],
  ],
  [
    [0, 1.3],
    [1.2, -0.9],
    [-1.2, -0.9],
  ],
];
/** The outline of a Byzantine peer, and of a message that was altered. */
export const SPIKES = Array.from({ length: 24 }, (_, i) => {
  const [angle, length] = [(i * Math.PI) / 12, i % 2 ? 1 : 1.3];
  return [length * Math.sin(angle), length * Math.cos(angle)];
});
const GLYPHS = ["●", "◆", "■", "▲", "▼"];

/** Gives each name a style in order of first appearance, so appended rows change no style. */
export class Styles extends Map {
  constructor(colourOf) {
    super();
    this.colourOf = colourOf;
  }

  of(name) {
    if (!this.has(name)) {
      const [colour, shape] = [this.colourOf(this.size, name), this.size % SHAPES.length];
      this.set(name, { index: this.size, colour, shape: SHAPES[shape], glyph: GLYPHS[shape] });
    }
    return this.get(name);
  }
}

export const typeStyles = () => new Styles((index) => STRONG[index % STRONG.length]);
export const roleStyles = () => new Styles(roleColour);
export const cellStyles = () => new Styles((index) => CELLS[index % CELLS.length]);

/** Cells such as "2: x=1" and "2 y=3" have the colour of their first part. */
export const cellKey = (label) => label.split(/[ :]/, 1)[0];

const DASHES = [[], [8, 4], [2, 3], [10, 3, 2, 3]];

/** The style of the nth curve, group or owner of arcs. */
export function seriesStyle(index) {
  const [colour, dashes, shape] = [STRONG, DASHES, SHAPES].map((all) => all[index % all.length]);
  return { colour, dashes, shape, width: 2 };
}

/** Solid edges of different names differ in width, and dashed ones in their dashes. */
export class EdgeStyles {
  #known = [new Map(), new Map()];

  of({ name, value: { dashed } }) {
    const known = this.#known[Number(dashed)];
    if (!known.has(name)) {
      const nth = known.size % 3;
      const colour = (dashed ? ["#7d8794", STRONG[3], STRONG[2]] : [INK, HIGHLIGHT, ACCENT])[nth];
      const [width, dashes] = dashed ? [1.2, DASHES[1 + nth]] : [[1.8, 3.2, 0.9][nth], []];
      known.set(name, { colour, width, dashes, rank: nth + 3 * dashed });
    }
    return known.get(name);
  }
}

/** The same colours as in still pictures (crates/trace/src/colours.rs). */
function roleColour(index, role) {
  return KNOWN_ROLES.get(role) ?? (index === 0 ? NEUTRAL : ROLES[(index - 1) % ROLES.length]);
}

/** The style of a peer without a role. */
export const PLAIN = { colour: NEUTRAL, shape: null };

export function sideColour(side) {
  return STRONG[(5 + 2 * side) % STRONG.length];
}
