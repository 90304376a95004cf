// A document's `staging`: the places of the peers, the XOR trees and the story (docs/replay.md).
//
// Live rows and documents of earlier releases have none. Their peers stand where the rows say, and
// on a ring evenly spaced in that order.

import { angleOf, polar } from "./geometry.js";
import { wrapped } from "./ring.js";
import { Table, objects } from "./table.js";

const PLACING = ["place", "ring_place"];

export class Staging {
  #model;
  #places;

  constructor(model, { arrangement, suggestion = null, places, xor_tree: tree, story } = {}) {
    this.#model = model;
    this.#places = places?.rows.length > 0 && new Table(objects(places));
    this.arrangement = arrangement ?? statedArrangement(model);
    this.suggestion = suggestion;
    this.trees = new Table(objects(tree));
    this.story = new Table(objects(story));
  }

  /** Returns the rows that decide the places at `cursor`. */
  rowsAt(cursor) {
    const tables = this.#places ? [this.#places] : PLACING.map((kind) => this.#model.drawn(kind));
    return tables.flatMap((table) => table.at(cursor));
  }

  /** Returns `{peer, x, y, turns}` of each peer. */
  placesAt(cursor) {
    const rows = this.rowsAt(cursor);
    if (this.#places) return rows;
    const declared = new Map(rows.map((row) => [row.peer, row.value]));
    const stated = [...this.#model.peers.values()].map(({ id, x, y }) => {
      const { column = x, row = y, turn = turnOf({ x, y }) } = declared.get(id) ?? {};
      return { peer: id, x: column, y: row, turn: wrapped(turn) };
    });
    if (this.arrangement === "grid") return stated;
    stated.sort((a, b) => a.turn - b.turn);
    return stated.map(({ peer, turn }, i) => {
      const drawn = stated[0].turn + i / stated.length;
      const point = polar({ x: 0, y: 0 }, 2 * Math.PI * (drawn - 0.25), 1);
      return { peer, ...point, turns: [turn, drawn] };
    });
  }
}

/** Returns the part of a document's `staging` that still holds after `liveRows`. */
export function stagingAfter(staging, liveRows) {
  const moves = ({ table, row }) =>
    table === "peers" || (table === "drawings" && PLACING.includes(row.kind));
  return liveRows.some(moves) ? { ...staging, arrangement: null, places: null } : staging;
}

function statedArrangement(model) {
  if (model.isPlane) return "plane";
  if (model.draws("place") && !model.draws("ring_place")) return "grid";
  return model.draws("ring_place", "ring_mark", "ring_arc") ? "ring" : model.header.layout;
}

function turnOf(point) {
  return angleOf({ x: 0.5, y: 0.5 }, point) / (2 * Math.PI) + 0.25;
}
