// The key to the network picture. Its message types are also the filter.

import { Panel, element } from "./dom.js";
import { rate } from "./format.js";
import { swatch } from "./lists.js";
import { LOAD_SPAN } from "./network.js";

const FAULT_MARKS = [
  ["down", "✕ down"],
  ["paused", "◌ paused"],
  ["byzantine", "✹ Byzantine"],
];

export class Legend extends Panel {
  #boxes = new Map();

  constructor() {
    super("div.legend");
  }

  draw(view) {
    const { model } = view;
    this.update([model, view.operation], () => {
      this.#boxes.clear();
      const types = [...model.styles.types].map(([type, style]) => this.#filter(view, type, style));
      const roles = [...model.styles.roles].map(([role, style]) =>
        element("span.outlined", swatch(model.hasShapes ? style : { ...style, glyph: "●" }), role),
      );
      return [element("div.peers", types), element("div.peers.muted", roles, explanations(view))];
    });
    for (const [type, box] of this.#boxes) box.checked = !view.hidden.has(type);
  }

  #filter(view, type, style) {
    const box = element("input");
    box.type = "checkbox";
    box.addEventListener("change", () => {
      const others = [...view.hidden].filter((hidden) => hidden !== type);
      view.hide(box.checked ? others : [...others, type]);
    });
    this.#boxes.set(type, box);
    return element("label", box, swatch(style), type);
  }
}

function explanations({ model, operation, progress }) {
  const has = (kind) => model.faults.where("kind", kind).rows.length > 0;
  const [countdown] = model.countdowns.rows;
  const [strip] = model.strips.rows;
  const shows = (field) => model.isPlane && model.states.where("field", field).rows.length > 0;
  const texts = [
    ...FAULT_MARKS.map(([kind, text]) => has(kind) && text),
    operation && "thick ring: runs the operation",
    progress.rows.length > 0 && "dashed ring: closest so far",
    has("partition") && "shaded: sides of the partition",
    !operation &&
      !model.isCrowd &&
      model.links.rows.some((link) => link.kind !== "transfer") &&
      "grey lines: links",
    shows("links") && "grey lines: radio links",
    shows("airtime") && "red halo: airtime",
    shows("zone") && "rectangles: zones",
    !operation &&
      model.states.where("kind", "buckets").rows.length > 0 &&
      "click a peer to see its tables",
    countdown && !model.isCrowd && `arc: time left of ${countdown.field}`,
    strip && !model.isCrowd && `${strip.field}: solid is final, dashed is pending`,
    model.transfers.rows.length > 0 && `arrows: transfers, the widest ${rate(model.topRate)}`,
    model.isCrowd &&
      !model.isPlane &&
      `grey bars: messages per peer in the last ${model.clock.length(LOAD_SPAN * model.latency)}`,
  ];
  return texts.filter(Boolean).map((text) => element("span", text));
}
