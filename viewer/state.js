// The state panel: all peers side by side up to 12, and otherwise one. The last change is marked.

import { CellColumns } from "./cells.js";
import { Panel, button, element } from "./dom.js";
import { readable } from "./format.js";
import { CONDITIONS, conditionsAt } from "./peers.js";
import { ems } from "./surface.js";
import { groupBy } from "./table.js";
import { sharedBits, treeOwner } from "./xor-tree.js";

const SIDE_BY_SIDE = 12;
const MOST_LISTED = 40;
const DRAWN = ["countdown", "position", "tree"];
/** The width in ems up to which a value stays on one line. */
const UNBROKEN = 12;

export class StatePanel extends Panel {
  constructor() {
    super("section.state");
  }

  /** `width` is the room for the panel, in ems. */
  draw(view, width) {
    const { model, cursor } = view;
    const isFew = model.peers.size <= SIDE_BY_SIDE;
    const tabled = view.peer ?? treeOwner(view) ?? null;
    const chosen = tabled ?? view.operation?.peer ?? null;
    // Cells are compact enough to compare across more peers than other fields.
    const hasStrips = !isFew && !model.isCrowd && chosen === null && model.strips.rows.length > 0;
    const one = isFew || hasStrips ? null : (chosen ?? view.subject ?? model.rows.peers[0].id);
    const many = isFew ? model.states : model.strips;
    const table = one === null ? many : model.states.where("peer", one);
    const rows = table.at(cursor).filter((row) => !DRAWN.includes(row.kind));
    this.update([model, width, tabled, one, ...model.faults.at(cursor), ...rows], () => {
      if (model.states.rows.length === model.trees.rows.length) return null;
      // What was there from the start is no change.
      const last = rows.at(-1)?.start;
      const look = {
        view,
        last,
        isNew: last > model.header.start,
        conditions: conditionsAt(view),
        width,
      };
      const isListed = (peer) => isFew || many.where("peer", peer).rows.length > 0;
      const peers = [...model.peers.keys()].filter(isListed);
      return [
        element("h2", one === null ? "State" : `State of ${model.label(one)}`),
        one === null ? comparison(look, peers, rows) : fieldList(look, rows),
        isFew && tabled !== null && tablesOf(look, tabled, rows),
        lastChange(look, table, rows),
      ];
    });
  }
}

/** Returns the fields of `rows` in the order in which the run first shows them. */
function fieldsOf({ model }, rows) {
  const first = ([field]) => model.states.where("field", field).rows[0].record;
  return [...groupBy(rows, (row) => row.field)].sort((a, b) => first(a) - first(b));
}

function comparison(look, peers, rows) {
  const { view, conditions } = look;
  const nameOf = (peer) => [
    view.model.label(peer),
    ...(conditions.get(peer) ?? []).map((kind) => CONDITIONS.get(kind)),
  ];
  const room = look.width - Math.max(0, ...peers.map((peer) => ems(nameOf(peer).join(" ")))) - 1;
  const bands = bandsOf(look, rows, room);
  const tables = bands.map((band) => {
    const head = () =>
      band.map(({ name, aligned }) =>
        element("th", name, aligned && element("div", aligned.heading())),
      );
    const listed = peers.filter((peer) => band.some(({ byPeer }) => byPeer.has(peer)));
    const table = (part) =>
      element(
        "table.wide",
        element("tr", element("td"), head()),
        part.map((peer) => peerRow(look, peer, band)),
      );
    if (listed.length <= SIDE_BY_SIDE || !band[0].aligned.isStrip) return table(listed);
    const half = Math.ceil(listed.length / 2);
    return element("div.halves", [listed.slice(0, half), listed.slice(half)].map(table));
  });
  const has = (selector) => tables.some((table) => table.querySelector(selector));
  return [
    tables,
    has(".dashed") && element("p.muted", "Dashed cells are pending."),
    has(".differs") &&
      element("p.muted.key", element("span.differs", "Underlined"), ": differs from most peers"),
  ];
}

/** Columns that do not fit beside each other in `room` continue in a further table. */
function bandsOf(look, rows, room) {
  const hasCells = ([, states]) => states[0].kind === "cells";
  const restOf = (band) => band.reduce((rest, { width }) => rest - width, room);
  const bands = [[]];
  for (const [field, states] of fieldsOf(look.view, rows).sort(
    (a, b) => hasCells(a) - hasCells(b),
  )) {
    let column = columnOf(look, field, states, room);
    // A log of which only the end fits anyway may be shorter still, to save a table.
    const rest = restOf(bands.at(-1));
    if (column.aligned.isCut && rest > UNBROKEN) column = columnOf(look, field, states, rest);
    const free = bands.find((band) => band.length === 0 || column.width <= restOf(band));
    if (free) free.push(column);
    else bands.push([column]);
  }
  return bands;
}

function columnOf(look, field, states, room) {
  const cells = states.filter((row) => row.kind === "cells").map((row) => row.value);
  const aligned = cells.length > 0 && new CellColumns(field, cells, room - 0.7);
  const byPeer = groupBy(states, (row) => row.peer);
  const widthOf = (own) => {
    const whole = ems(plainly(look.view.model, own)) + (own[0].kind === "role" ? 0.7 : 0);
    return Math.min(whole, Math.max(UNBROKEN, whole * 0.6));
  };
  const widths = aligned ? [aligned.width] : [...byPeer.values()].map(widthOf);
  const name = headingOf(states);
  const width = Math.max(...name.split(" ").map(ems), ...widths) + 0.7;
  return { name, aligned, byPeer, width, usual: majority(states) };
}

function peerRow(look, peer, columns) {
  const faults = look.conditions.get(peer) ?? [];
  const isPlanned = faults.length > 0 && look.view.model.isAbsentAsPlanned(peer, look.view.cursor);
  const tag = isPlanned ? "span.muted" : "span.alarm";
  const words = faults.map((kind) => element(tag, ` ${CONDITIONS.get(kind)}`));
  const cells = columns.map(({ aligned, usual, byPeer }) => {
    const own = byPeer.get(peer) ?? [];
    const differs = usual !== undefined && own[0]?.kind === "value" && own[0].value !== usual;
    return marked(
      look,
      own,
      differs ? "td.differs" : "td",
      own.length > 0 && summary(look, own, aligned),
    );
  });
  const name = element("th", peerLink(look.view, peer), words);
  return element(faults.includes("down") ? "tr.down" : "tr", name, cells);
}

/** Returns the value that most peers have, and at least three, if there is one. */
function majority(states) {
  const groups = [...groupBy(states, (row) => row.value)];
  return groups.find(([, rows]) => rows.length > Math.max(2, states.length / 2))?.[0];
}

/** Shows a field in brief. */
function summary({ view, width }, rows, aligned) {
  const [{ field, kind, value }] = rows;
  if (kind === "cells")
    return (aligned || new CellColumns(field, [value], width - 9)).row(view.model, value);
  const text = plainly(view.model, rows);
  const node = element(ems(text) <= UNBROKEN ? "span.unbroken" : "span", text);
  if (kind === "value" && text !== String(value)) node.title = value;
  if (kind === "role") {
    node.classList.add("role");
    node.style.background = view.model.styles.roles.of(value).colour;
  }
  return node;
}

/** Tables of peers are cut short. */
function plainly(model, rows) {
  if (rows[0].kind === "buckets") return firstPeers(model, members(rows)) || "none";
  // The class is followed by the role, which has a column of its own.
  if (isClass(rows[0])) return rows[0].value.split(": ")[0];
  return rows[0].kind === "value" ? readable(rows[0].value) : String(rows[0].value);
}

/** A Python peer that runs another class than the scenario's records it as a role. */
function isClass({ kind, field }) {
  return kind === "role" && field === "class";
}

function headingOf([row]) {
  return isClass(row) ? "acts as" : row.field;
}

function members(buckets) {
  return [...new Set(buckets.flatMap((row) => row.value.peers))];
}

function firstPeers(model, peers) {
  const named = peers.slice(0, peers.length > 4 ? 3 : 4).map((peer) => model.label(peer));
  return named.join(" ") + (peers.length > named.length ? ` +${peers.length - named.length}` : "");
}

function tablesOf(look, peer, rows) {
  const { model } = look.view;
  const own = rows.filter((row) => row.peer === peer && row.kind === "buckets");
  return own.length > 0 && [element("h2", `Tables of ${model.label(peer)}`), fieldList(look, own)];
}

function fieldList(look, rows) {
  const entries = fieldsOf(look.view, rows).map(([, parts]) => {
    const content =
      parts[0].kind === "buckets"
        ? bucketRows(look, parts)
        : marked(look, parts, "span", summary(look, parts));
    return element("tr", element("th", headingOf(parts)), element("td", content));
  });
  return element("table.fields", entries);
}

function bucketRows(look, rows) {
  const byPart = (a, b) => (a.part ?? "").localeCompare(b.part ?? "", "en", { numeric: true });
  return [...rows].sort(byPart).flatMap((row, i) => {
    const { peers, capacity } = row.value;
    const fill = capacity === null ? "" : `${peers.length}/${capacity}`;
    const line = (part, note, listed) => {
      const head = [part !== null && element("span.part", part), element("span.muted", note)];
      return marked(look, [row], "div.bucket", head, peerLinks(look.view, listed));
    };
    const subtrees = i === rows.length - 1 && unsplitSubtrees(look.view.model, row);
    if (!subtrees) return line(row.part, fill, peers);
    return [
      line(`${row.part}+`, `${fill} in one unsplit bucket:`, []),
      ...subtrees.map(([bits, listed]) => line(String(bits), "", listed)),
    ];
  });
}

/**
 * The last bucket of a Kademlia table may hold deeper subtrees too, which the XOR tree numbers one
 * by one. If this bucket does, returns `[bits, contacts]` for each of them.
 */
function unsplitSubtrees(model, { field, peer, part, value }) {
  if (field !== "table" || model.staging.trees.rows.length === 0) return null;
  const subtrees = [...groupBy(value.peers, (other) => sharedBits(model, peer, other))];
  subtrees.sort(([a], [b]) => a - b);
  const depth = parseInt(part);
  return subtrees[0]?.[0] >= depth && subtrees.at(-1)[0] > depth ? subtrees : null;
}

function marked({ last, isNew }, rows, selector, ...children) {
  const isChanged = isNew && rows.some((row) => row.start === last);
  return element(isChanged ? `${selector}.changed` : selector, children);
}

function lastChange({ view: { model }, last, isNew }, table, rows) {
  if (last === undefined) return element("p.muted", "No state is recorded for this moment.");
  if (!isNew) return null;
  const peer = rows.at(-1).peer;
  const changed = rows.filter((row) => row.start === last && row.peer === peer);
  const earlier = table.during(last, last).filter((row) => row.peer === peer && row.end === last);
  const changes = [...groupBy(changed, (row) => row.field)].flatMap(([field, now]) => {
    const old = earlier.filter((row) => row.field === field && row.kind === now[0].kind);
    if (now[0].kind === "buckets") return field + turnover(model, members(old), members(now));
    const name = headingOf(now);
    if (typeof now[0].value !== "string" || typeof old[0]?.value !== "string") return name;
    const [before, value] = [plainly(model, old), plainly(model, now)];
    if (before === value) return isClass(now[0]) ? [] : name;
    return ems(before + value) > 2 * UNBROKEN ? name : `${name} ${before} → ${value}`;
  });
  const text = ` ${model.clock.moment(last)}, ${model.label(peer)}: ${changes.join("; ")}`;
  return element("p.muted.key", element("span.changed", "Last change"), text);
}

function turnover(model, before, after) {
  const only = (word, peers, others) => {
    const names = firstPeers(
      model,
      peers.filter((peer) => !others.includes(peer)),
    );
    return names && ` ${word} ${names}`;
  };
  return only("gains", after, before) + only("loses", before, after);
}

export function peerLink(view, peer) {
  return button("button.link", () => view.select({ peer }), view.model.label(peer));
}

export function peerLinks(view, peers) {
  const more = peers.length > MOST_LISTED && `and ${peers.length - MOST_LISTED} more`;
  return element(
    "span.peers",
    peers.slice(0, MOST_LISTED).map((peer) => peerLink(view, peer)),
    more,
  );
}
