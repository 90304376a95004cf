// The state panel: all peers side by side up to 12, and otherwise one. The last change is marked.

import { CellColumns } from "./cells.js";
import { Panel, button, element } from "./dom.js";
import { clamp, shortened } from "./format.js";
import { CONDITIONS, conditionsAt } from "./peers.js";
import { groupBy } from "./table.js";

const SIDE_BY_SIDE = 12;
const MOST_LISTED = 40;
const DRAWN_ON_PEERS = ["countdown", "position"];

export class StatePanel extends Panel {
  constructor() {
    super("section.state");
  }

  /** `width` is the room for the panel, in pixels. */
  draw(view, width) {
    const { model, cursor } = view;
    const isFew = model.peers.size <= SIDE_BY_SIDE;
    const chosen = view.peer ?? view.operation?.peer ?? null;
    // Cells are compact enough to compare across more peers than other fields.
    const hasStrips = !isFew && !model.isCrowd && chosen === null && model.strips.rows.length > 0;
    const one = isFew || hasStrips ? null : (chosen ?? model.peers.keys().next().value);
    const many = isFew ? model.states : model.strips;
    const table = one === null ? many : model.states.where("peer", one);
    const rows = table.at(cursor).filter((row) => !DRAWN_ON_PEERS.includes(row.kind));
    this.update([model, width, view.peer, one, ...model.faults.at(cursor), ...rows], () => {
      if (model.states.rows.length === 0) return null;
      const look = { view, last: rows.at(-1)?.start, conditions: conditionsAt(view) };
      look.cellsAcross = clamp(Math.floor((width - 270) / 24), 5, 24);
      const isListed = (peer) => isFew || many.where("peer", peer).rows.length > 0;
      const peers = [...model.peers.keys()].filter(isListed);
      return [
        element("h2", one === null ? "State" : `State of ${model.label(one)}`),
        one === null ? comparison(look, peers, rows) : fieldList(look, rows),
        isFew && view.peer !== null && selectedParts(look, rows),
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
  const columns = fieldsOf(view, rows).map(([field, states]) => {
    const cells = states.filter((row) => row.kind === "cells").map((row) => row.value);
    const aligned = cells.length > 0 && new CellColumns(field, cells, look.cellsAcross);
    return { field, aligned, usual: majority(states), byPeer: groupBy(states, (row) => row.peer) };
  });
  // Rows of cells are wide, and would push the short fields out of sight.
  columns.sort((a, b) => Boolean(a.aligned) - Boolean(b.aligned));
  const head = columns.map(({ field, aligned }) =>
    element("th", field, aligned && element("div", aligned.heading())),
  );
  const body = peers.map((peer) => {
    const faults = conditions.get(peer) ?? [];
    const words = faults.map((kind) => element("span.alarm", ` ${CONDITIONS.get(kind)}`));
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
    const name = element("th", peerLink(view, peer), words);
    return element(faults.includes("down") ? "tr.down" : "tr", name, cells);
  });
  const table = element("table", element("tr", element("th"), head), body);
  const key =
    table.querySelector(".differs") &&
    element("p.muted", element("span.differs", "Underlined"), ": differs from most peers");
  return [element("div.wide", table), key];
}

/** Returns the value that most peers have, and at least three, if there is one. */
function majority(states) {
  const groups = [...groupBy(states, (row) => row.value)];
  return groups.find(([, rows]) => rows.length > Math.max(2, states.length / 2))?.[0];
}

/** Shows a field in one line. Tables are cut short, and trees counted. */
function summary({ view, cellsAcross }, rows, aligned) {
  const [{ field, kind, value }] = rows;
  if (kind === "cells")
    return (aligned || new CellColumns(field, [value], cellsAcross)).row(view.model, value);
  if (kind === "tree") return `${rows.length} nodes`;
  if (kind === "buckets") {
    return firstPeers(view.model, members(rows)) || "none";
  }
  const text = element(`span.${kind === "role" ? "role" : "value"}`, value);
  text.title = value;
  if (kind === "role") text.style.background = view.model.styles.roles.of(value).colour;
  return text;
}

function members(buckets) {
  return [...new Set(buckets.flatMap((row) => row.value.peers))];
}

function firstPeers(model, peers) {
  const named = peers.slice(0, peers.length > 4 ? 3 : 4).map((peer) => model.label(peer));
  return named.join(" ") + (peers.length > named.length ? ` +${peers.length - named.length}` : "");
}

function selectedParts(look, rows) {
  const { model, peer } = look.view;
  const own = rows.filter((row) => row.peer === peer && ["buckets", "tree"].includes(row.kind));
  return own.length > 0 && [element("h2", `Tables of ${model.label(peer)}`), fieldList(look, own)];
}

function fieldList(look, rows) {
  const entries = fieldsOf(look.view, rows).map(([field, parts]) => {
    const inFull = { buckets: bucketRows, tree: treeNodes }[parts[0].kind];
    const content = inFull
      ? inFull(look, parts)
      : marked(look, parts, "span", summary(look, parts));
    return element("tr", element("th", field), element("td", content));
  });
  return element("table.fields", entries);
}

function bucketRows(look, rows) {
  const byPart = (a, b) => (a.part ?? "").localeCompare(b.part ?? "", "en", { numeric: true });
  return [...rows].sort(byPart).map((row) => {
    const { peers, capacity } = row.value;
    const fill = element("span.muted", capacity === null ? "" : `${peers.length}/${capacity}`);
    const part = row.part !== null && element("span.part", row.part);
    return marked(look, [row], "div.bucket", part, fill, peerLinks(look.view, peers));
  });
}

/** Lists a tree depth first. Only a fork indents, so a long chain stays narrow. */
function treeNodes(look, rows) {
  const ids = new Set(rows.map((row) => row.part));
  const children = groupBy(rows, ({ value }) => (ids.has(value.parent) ? value.parent : null));
  const [lines, pending] = [[], (children.get(null) ?? []).map((row) => [row, 0, "● "]).reverse()];
  const listed = new Set();
  while (pending.length > 0) {
    const [row, depth, joint] = pending.pop();
    const line = marked(look, [row], "div", joint, row.value.label);
    line.style.paddingLeft = `${depth}em`;
    lines.push(line);
    listed.add(row);
    const next = (row.part !== null && children.get(row.part)) || [];
    const place = next.length > 1 ? [depth + 1, "└ "] : [depth, "↓ "];
    pending.push(...next.map((child) => [child, ...place]).reverse());
  }
  const cyclic = rows.filter((row) => !listed.has(row));
  return [lines, cyclic.map((row) => marked(look, [row], "div", `↻ ${row.value.label} (no root)`))];
}

function marked({ last }, rows, selector, ...children) {
  const isChanged = rows.some((row) => row.start === last);
  return element(isChanged ? `${selector}.changed` : selector, children);
}

function lastChange({ view: { model }, last }, table, rows) {
  if (last === undefined) return element("p.muted", "No state is recorded for this moment.");
  const peer = rows.at(-1).peer;
  const changed = rows.filter((row) => row.start === last && row.peer === peer);
  const earlier = table.during(last, last).filter((row) => row.peer === peer && row.end === last);
  const changes = [...groupBy(changed, (row) => row.field)].map(([field, now]) => {
    const old = earlier.filter((row) => row.field === field && row.kind === now[0].kind);
    if (now[0].kind === "buckets") return field + turnover(model, members(old), members(now));
    const [before, value] = [old[0]?.value, now[0].value];
    if (typeof value !== "string" || typeof before !== "string") return field;
    return `${field} ${shortened(before, 48)} → ${shortened(value, 48)}`;
  });
  const text = ` ${model.clock.moment(last)}, ${model.label(peer)}: ${changes.join(", ")}`;
  return element("p.muted", element("span.changed", "Last change"), text);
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
