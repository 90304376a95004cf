// A swarm as a grid of peers by blocks. The rows continue in bands from left to right, as in a
// still frame (crates/trace/src/replay/picture/swarm.rs).

import { ACCENT, FAINT, HIGHLIGHT, INK, MUTED, TINT } from "./palette.js";
import { conditionsAt } from "./peers.js";
import { LINE, Surface } from "./surface.js";

const BLOCK_FILLS = {
  held: ACCENT,
  "partly held": "#7cc4ee",
  "all blocks": "#7fd1a8",
  down: FAINT,
  receiving: HIGHLIGHT,
};
/** The room for the mark of a peer that is receiving. */
const RECEIVING_MARK = 8;

export class SwarmGrid {
  title = "Blocks";
  surface = new Surface("canvas.swarm", "The blocks that each peer holds");

  draw(view) {
    const [{ surface }, { model, cursor }] = [this, view];
    const held = new Map(model.blocks.at(cursor).map((row) => [row.peer, row.value]));
    // A block that arrives after the last record has no transfer, because its rate is unknown.
    const inFlight = model.messages.where("fate", "in_flight").at(cursor);
    const unfinished = inFlight.filter((message) => message.type.toLowerCase() === "block");
    const receivers = new Set([...model.transfers.at(cursor), ...unfinished].map((row) => row.to));
    const conditions = conditionsAt(view);
    const bands = Math.ceil(Math.sqrt(model.swarm.length) / 5);
    const rows = Math.ceil(model.swarm.length / bands);
    const [band, pitch] = [(surface.width - 8) / bands, (surface.height - 2 * LINE) / rows];
    const name = surface.widthOf(model.label(model.swarm.at(-1))) + 10;
    const indent = 2 * name < band ? name : 0;
    const named = pitch < LINE ? Math.ceil((2 * LINE) / pitch) : 1;
    const [width, height] = [band - indent - RECEIVING_MARK, 0.85 * pitch];
    surface.clear();
    model.swarm.forEach((peer, i) => {
      const [x, y] = [4 + indent + band * Math.floor(i / rows), LINE + pitch * (i % rows)];
      const [box, middle] = [{ x, y, width, height }, y + height / 2];
      if (indent && (i % rows) % named === 0)
        surface.text(model.label(peer), x - 3, middle, { dx: -1, colour: MUTED });
      surface.box(x, y, width, height, TINT);
      if (held.has(peer)) this.#row(box, held.get(peer), conditions.get(peer)?.includes("down"));
      if (receivers.has(peer)) surface.box(x + width + 2, y, RECEIVING_MARK - 3, height, HIGHLIGHT);
      if (peer === view.peer)
        surface.rounded({ ...box, x: x + width / 2, y: middle }, 0).stroke(INK, 1.5);
      surface.target({ peer }, pitch / 2, { x, y: middle }, { x: x + width, y: middle });
    });
    for (const [text, colour] of Object.entries(BLOCK_FILLS))
      surface.explain(text, { line: { colour, width: 7, dashes: [] } });
    surface.explain("rows: peers; columns: blocks");
    surface.finish();
  }

  /** Draws each stretch of equal cells as one box. */
  #row({ x, y, width, height }, { labels, solid }, isDown) {
    const whole = labels.every((label, i) => label && solid[i]) ? "all blocks" : "held";
    const kinds = labels.map((it, i) => it && (isDown ? "down" : solid[i] ? whole : "partly held"));
    const step = width / kinds.length;
    for (let first = 0, end = 1; first < kinds.length; end++) {
      if (kinds[end] === kinds[first]) continue;
      const fill = BLOCK_FILLS[kinds[first]];
      if (fill) this.surface.box(x + first * step, y, (end - first) * step, height, fill);
      first = end;
    }
  }
}
