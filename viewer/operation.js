// The panel of one operation. For a lookup it shows the distance at each hop, and the shortlist.

import { Panel, button, element } from "./dom.js";
import { isRequest } from "./drawings.js";
import { SHORTLIST } from "./palette.js";
import { peerLink } from "./state.js";
import { groupBy, hasEnded } from "./table.js";

export class OperationPanel extends Panel {
  constructor() {
    super("section.operation");
  }

  draw(view) {
    const { model, operation, cursor } = view;
    const steps = view.progress.latest(cursor, Infinity);
    const isOver = operation !== null && hasEnded(operation, cursor);
    this.update([operation, steps.at(-1), isOver], () => {
      if (!operation) return null;
      const close = button("button.link", () => view.focus(null), "show all traffic");
      return [
        element("h2", model.title(operation), close),
        // The state panel and `--operation` use this name.
        !isRequest(operation) && element("p.muted", `Recorded as ${operation.name}`),
        isOver && outcome(model, operation),
        steps.length > 0 && [distances(view, steps), shortlist(view, steps.at(-1))],
      ];
    });
  }
}

function outcome({ clock }, { start, end, result, impossible }) {
  const verdict = impossible && element("b.alarm", " ✕ impossible");
  return element("p", `Ended after ${clock.length(end - start)}`, result && `: ${result}`, verdict);
}

function distances(view, steps) {
  const known = (rows) => rows.filter((row) => row.distance !== null);
  // The bars span the whole lookup's range: a fall from 255 to 246 bits is a factor of 512.
  const all = known(view.progress.rows).map((row) => row.distance);
  const [top, bottom] = [Math.max(...all), Math.min(...all) - 1];
  const start = known(steps).findLast((row, _, [first]) => row.hop === first.hop)?.distance;
  // Kademlia counts the hops to the closest peer, but also queries peers that it hears of later.
  const counted = view.operation.hops ?? Infinity;
  const stageOf = ({ hop }) =>
    hop > counted ? "later queries" : hop ? `after hop ${hop}` : "start";
  const hops = [...groupBy(known(steps), stageOf)].map(([stage, rows]) => {
    const [{ distance }, bar] = [rows.at(-1), element("span.bar")];
    bar.style.width = `${(9 * (distance - bottom)) / (top - bottom)}em`;
    const factor = 2 ** (start - distance);
    const gain = factor >= 1.5 && factor < 1e9 && `${Math.round(factor)} times closer`;
    const power = ["2", element("sup", Number(distance.toFixed(1)))];
    const cells = [element("td", bar, power), element("td.muted", gain)];
    return element("tr", element("th", stage), cells);
  });
  const title = element("h3", "Distance from the closest known peer to the target");
  const note =
    steps.at(-1).hop > counted && element("p.muted", "Only the hops to the closest peer count.");
  return hops.length > 0 && [title, element("table.fields", hops), note];
}

function shortlist(view, { shortlist: peers, states }) {
  const badge = ({ glyph, colour }) => {
    const node = element("span.badge", glyph);
    node.style.background = colour;
    return node;
  };
  const stateOf = (i) => SHORTLIST.get(states[i]) ?? SHORTLIST.get("h");
  const entries = peers.map((peer, i) => element("span", badge(stateOf(i)), peerLink(view, peer)));
  const key = [...new Set(peers.map((_, i) => stateOf(i)))].map((state) =>
    element("span", badge(state), state.word),
  );
  return [
    element("h3", "Shortlist, closest first"),
    element("div.peers", entries),
    element("div.peers.muted", key),
  ];
}
