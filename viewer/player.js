// The player: lays out the parts, redraws them once per animation frame, and is the public API.
// It lives in a shadow root and keeps no global state, so a page can hold several.

import { Controls } from "./controls.js";
import { DetailsPanel } from "./details.js";
import { Panel, element } from "./dom.js";
import { readFragment, writeFragment } from "./fragment.js";
import { Legend } from "./legend.js";
import { AlertsPanel, FlightsPanel, NotesPanel } from "./lists.js";
import { Model } from "./model.js";
import { Network } from "./network.js";
import { OperationPanel } from "./operation.js";
import { Playback } from "./playback.js";
import { RunBar } from "./runbar.js";
import { SpaceTime } from "./spacetime.js";
import { StatePanel } from "./state.js";
import { startOf } from "./table.js";
import { View } from "./view.js";

class Player {
  #host = element("div");
  #heading = new Panel("div.heading");
  #clock = element("span.clock");
  #legend = new Legend();
  #network = new Network();
  #spaceTime = new SpaceTime();
  #panels = [AlertsPanel, DetailsPanel, OperationPanel, StatePanel, NotesPanel, FlightsPanel].map(
    (Kind) => new Kind(),
  );
  #listeners = new AbortController();
  #observer = new ResizeObserver(() => this.#measure());
  #resizes = 0;
  #request = null;
  #view;
  #playback;
  #controls;
  #runBar;
  #root;
  #ownsFragment;

  constructor(parent, replay, { fragment = false } = {}) {
    const view = (this.#view = new View(Model.parse(replay), () => this.#schedule()));
    this.#ownsFragment = fragment;
    this.#playback = new Playback(view);
    this.#controls = new Controls(view, this.#playback);
    this.#runBar = new RunBar((share) => {
      const { start, end } = view.model.header;
      view.seek(start + share * (end - start));
    });
    this.#root = this.#layOut();
    this.#host.attachShadow({ mode: "open" }).append(element("style", STYLE), this.#root);
    parent.append(this.#host);
    view.open();
    if (fragment) readFragment(view);
    this.#listen();
  }

  /** Adds live rows: an array of `{table, row}`, or JSON Lines. A document among them replaces. */
  append(liveRows) {
    const parse = (text) =>
      text
        .split("\n")
        .filter((line) => line.trim())
        .map((line) => JSON.parse(line));
    const lines = typeof liveRows === "string" ? parse(liveRows) : liveRows;
    const last = lines.findLastIndex((line) => "format" in line);
    const base = last < 0 ? this.#view.model : Model.parse(lines[last]);
    this.#view.adopt(base.appended(lines.slice(last + 1)));
  }

  /** Shows another document, and keeps the moment, the filters and the selection if they apply. */
  replace(replay) {
    this.#view.adopt(Model.parse(replay));
  }

  /** Goes to `time` in seconds: after all of its records, or just after `record`. */
  seek(time, record = null) {
    if (!Number.isFinite(time)) throw new TypeError(`cannot seek to ${time}: give seconds`);
    this.#view.seek(time, record);
  }

  /** Returns the rows that are active now, whatever the filters, as `replay.at` does. */
  frame() {
    return structuredClone(this.#view.model.frame(this.#view.cursor));
  }

  destroy() {
    this.#listeners.abort();
    this.#observer.disconnect();
    cancelAnimationFrame(this.#request);
    this.#host.remove();
  }

  #layOut() {
    const side = element(
      "div.side",
      this.#panels.map((panel) => panel.node),
    );
    // The lists change while the replay plays, and would move away from under the pointer.
    side.addEventListener("pointerdown", () => this.#playback.pause());
    const root = element(
      "div.player",
      element("header", this.#heading.node, this.#clock),
      this.#controls.node,
      this.#runBar.node,
      element(
        "div.main",
        element("div.stage", this.#network.surface.node, this.#legend.node),
        side,
      ),
      element("h2", "Space-time diagram", this.#controls.zoom),
      this.#spaceTime.surface.node,
    );
    root.tabIndex = 0;
    return root;
  }

  #listen() {
    const [view, options] = [this.#view, { signal: this.#listeners.signal }];
    const keys = this.#ownsFragment ? window : this.#root;
    keys.addEventListener("keydown", (event) => this.#controls.press(event), options);
    if (this.#ownsFragment)
      window.addEventListener("hashchange", () => readFragment(view), options);
    this.#onClick(this.#network.surface, () => view.select({}));
    this.#onClick(this.#spaceTime.surface, (x) => view.seek(this.#spaceTime.timeAt(x)));
    for (const part of this.#pictures()) this.#observer.observe(part.surface.node);
  }

  #onClick(surface, elsewhere) {
    surface.node.addEventListener("click", (event) => {
      const thing = surface.thingAt(event);
      if (!thing) return elsewhere(event.offsetX);
      if (thing.message) this.#playback.pause();
      if (thing.operation) this.#view.focus(thing.operation.name);
      else if (thing.note) this.#view.visit(startOf(thing.note));
      else this.#view.select(thing);
    });
    surface.node.addEventListener("pointermove", (event) => {
      surface.node.style.cursor = surface.thingAt(event) ? "pointer" : "";
    });
  }

  #pictures() {
    return [this.#network, this.#spaceTime, this.#runBar];
  }

  #measure() {
    for (const part of this.#pictures()) part.surface.measure();
    this.#resizes++;
    // Resizing clears a canvas, which would flicker until the next frame.
    this.#drawPictures();
    this.#schedule();
  }

  #schedule() {
    if (this.#listeners.signal.aborted) return;
    this.#request ??= requestAnimationFrame((now) => {
      if (this.#playback.isPlaying) this.#playback.advance(now);
      this.#request = null;
      this.#draw();
      if (this.#playback.isPlaying) this.#schedule();
      else if (this.#ownsFragment) writeFragment(this.#view);
    });
  }

  #draw() {
    const [view, shadow] = [this.#view, this.#host.shadowRoot];
    const hadFocus = shadow.activeElement !== null;
    // Pictures go first: text on a canvas would force the changed panels to be styled early.
    this.#drawPictures();
    const { title, warnings } = view.model.header;
    this.#heading.update([title, ...warnings], () => [
      element("h1", title),
      warnings.map((warning) => element("p.alarm", warning)),
    ]);
    this.#clock.textContent = view.model.clock.moment(view.cursor.time);
    this.#root.style.setProperty(
      "--diagram",
      `min(${SpaceTime.height(view.model)}px, max(150px, 28vh))`,
    );
    this.#controls.draw(view, this.#playback);
    for (const panel of [this.#legend, ...this.#panels])
      panel.draw(view, this.#network.surface.width);
    // Rebuilding a panel may remove the focused button, and the keys must keep working.
    if (hadFocus && shadow.activeElement === null) this.#root.focus({ preventScroll: true });
  }

  #drawPictures() {
    // A player in a hidden tab or a collapsed cell has no size.
    if (this.#network.surface.width < 100) return;
    for (const part of this.#pictures()) part.draw(this.#view, this.#resizes);
  }
}

/** Shows `replay` in `parent`. With `{fragment: true}` the player owns the page's URL and keys. */
function mount(parent, replay, options) {
  return new Player(parent, replay, options);
}

globalThis.Peerglass = { mount };
