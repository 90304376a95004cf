// The column beside the large picture. It leaves out what matters least before it scrolls.

import { DetailsPanel } from "./details.js";
import { Watch, element } from "./dom.js";
import { AlertsPanel, FlightsPanel, NotesPanel } from "./lists.js";
import { OperationPanel } from "./operation.js";
import { StatePanel } from "./state.js";

/** The share of the column's height that the small picture takes. */
const PREVIEW = 0.3;
/** The height in ems from which two pictures fit above each other. */
const TALL = 38;
/** What may be left out, in that order, and of each kind the last one first. */
const SPARE = [".flights .line", ".flights", ".state .key", ".notes .line:nth-of-type(n + 3)"];
/** The same, once the small picture has gone. */
const LAST_SPARE = [
  ".alerts .alarm + .alarm",
  ".notes .line:nth-of-type(2)",
  ".state p",
  ".details:empty + .operation:not(:empty) ~ .state",
];

export class Side {
  #panels = [AlertsPanel, DetailsPanel, OperationPanel, StatePanel, NotesPanel, FlightsPanel].map(
    (Kind) => new Kind(),
  );
  #column = element(
    "div.panels",
    this.#panels.map((panel) => panel.node),
  );
  #watch = new Watch();
  #stage;
  #size = { width: 0, height: 0, isTall: false };

  constructor(stage) {
    this.#stage = stage;
    this.node = element("div.side", this.#column, stage.small);
    stage.small.style.flexBasis = `${100 * PREVIEW}%`;
    this.node.tabIndex = 0;
  }

  measure() {
    const em = parseFloat(window.getComputedStyle(this.node).fontSize) || 1;
    this.#size = {
      width: this.node.offsetWidth / em,
      height: this.node.offsetHeight - 2,
      isTall: this.node.offsetHeight > TALL * em,
    };
  }

  draw(view) {
    const [{ width, height, isTall }, { small }] = [this.#size, this.#stage];
    const parent = isTall && favoursState(view) ? this.#stage.node : this.node;
    if (small.parentNode !== parent) parent.append(small);
    for (const panel of this.#panels) panel.draw(view, width);
    const builds = this.#panels.map((panel) => panel.builds);
    if (this.#watch.hasChanged([width, height, parent, view.isAlone, ...builds]))
      this.#fit(height, parent === this.node && !view.isAlone);
  }

  #fit(height, hasPreview) {
    for (const node of this.#column.querySelectorAll("[hidden]")) node.hidden = false;
    const beside = hasPreview && this.#leftOut(SPARE, (1 - PREVIEW) * height);
    const { nodes } = beside.fits ? beside : this.#leftOut([...SPARE, ...LAST_SPARE], height);
    for (const node of nodes) node.hidden = true;
    this.#stage.small.hidden = hasPreview && !beside.fits;
  }

  /** Chooses nodes without hiding any, because each change would cost a layout. */
  #leftOut(selectors, room) {
    const heightOf = (node) => node.getBoundingClientRect().height;
    let nodes = [];
    const fits = () =>
      nodes.reduce((rest, node) => rest - heightOf(node), heightOf(this.#column)) <= room;
    for (const node of selectors.flatMap((selector) =>
      [...this.#column.querySelectorAll(selector)].reverse(),
    )) {
      if (fits()) break;
      nodes = [...nodes.filter((inner) => !node.contains(inner)), node];
    }
    return { nodes, fits: fits() };
  }
}

/** Logs need the whole column and a few peers little room, so the small picture goes below them. */
function favoursState({ model, picture }) {
  const isPlain = model.peers.size <= 7 && !model.draws("ring_mark", "ring_arc");
  return picture === "network" && isPlain && model.strips.rows.length > 0;
}
