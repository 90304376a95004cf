// The player: lays out the parts, redraws them once per animation frame, and is the public API.
// It lives in a shadow root and keeps no global state, so a page can hold several.

import { Controls, takesText } from "./controls.js";
import { Panel, element, setText } from "./dom.js";
import { readFragment, writeFragment } from "./fragment.js";
import { Legend } from "./legend.js";
import { Live } from "./live.js";
import { Model } from "./model.js";
import { Playback } from "./playback.js";
import { RunBar } from "./runbar.js";
import { matchesOf } from "./search.js";
import { Side } from "./side.js";
import { Stage } from "./stage.js";
import { Story } from "./story.js";
import { startOf } from "./table.js";
import { View } from "./view.js";

class Player {
  #host = element("div");
  #heading = new Panel("div.heading");
  #clock = element("span.clock");
  #legend = new Legend();
  #listeners = new AbortController();
  #observer = new ResizeObserver(() => this.#measure());
  #request = null;
  #view;
  #playback;
  #controls;
  #runBar;
  #stage;
  #side;
  #story;
  #live;
  #root;
  #ownsFragment;

  constructor(parent, replay, { fragment = false, live = null } = {}) {
    const view = (this.#view = new View(Model.parse(replay), () => this.#schedule()));
    this.#ownsFragment = fragment;
    view.open();
    this.#playback = new Playback(view);
    this.#stage = new Stage(view);
    this.#controls = new Controls(view, this.#playback, this.#stage);
    this.#runBar = new RunBar((share) => {
      const { start, end } = view.model.header;
      view.seek(start + share * (end - start));
    });
    this.#side = new Side(this.#stage);
    this.#story = new Story(...this.#controls.captionButtons);
    if (fragment) readFragment(view);
    this.#live = live && new Live(live, view, this.#playback);
    this.#root = this.#layOut();
    this.#host.attachShadow({ mode: "open" }).append(element("style", STYLE), this.#root);
    parent.append(this.#host);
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

  /** Shows a reply of the live simulation that the player has not asked for. */
  update(reply) {
    this.#live?.update(reply);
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

  /** Returns the `{time, record}` of all that the search box finds for `query`, or throws. */
  search(query) {
    return matchesOf(this.#view.model, query).map(({ time, record }) => ({ time, record }));
  }

  destroy() {
    this.#listeners.abort();
    this.#observer.disconnect();
    cancelAnimationFrame(this.#request);
    this.#host.remove();
  }

  #layOut() {
    const root = element(
      this.#ownsFragment ? "main.player" : "div.player",
      element("div.top", this.#heading.node, this.#controls.zoom, this.#stage.tabs, this.#clock),
      this.#story.node,
      this.#live?.node,
      element("div.main", this.#stage.node, this.#side.node),
      this.#legend.node,
      element("div.bottom", this.#runBar.node, this.#controls.slideButtons),
      this.#controls.node,
    );
    // JupyterLab leaves the keys of such an element alone.
    root.dataset.lmSuppressShortcuts = true;
    root.tabIndex = 0;
    return root;
  }

  #listen() {
    const [view, options] = [this.#view, { signal: this.#listeners.signal }];
    const keys = this.#ownsFragment ? window : this.#root;
    keys.addEventListener("keydown", (event) => this.#controls.press(event), options);
    if (this.#ownsFragment)
      window.addEventListener("hashchange", () => readFragment(view), options);
    // The lists change while the replay plays, and would move away from under the pointer.
    this.#side.node.addEventListener("pointerdown", () => this.#playback.pause());
    // A button that was clicked with the pointer would keep the focus, and take the next Space.
    this.#root.addEventListener("click", ({ detail }) => {
      const focused = this.#host.shadowRoot.activeElement;
      if (detail > 0 && focused && !takesText(focused) && !focused.matches("select")) this.#focus();
    });
    for (const picture of this.#stage.pictures.values()) this.#onClick(picture);
    for (const node of [this.#stage.large, this.#stage.small, this.#side.node])
      this.#observer.observe(node);
  }

  #focus() {
    this.#root.focus({ preventScroll: true, focusVisible: false });
  }

  #onClick(picture) {
    const { surface } = picture;
    surface.node.addEventListener("click", (event) => {
      const thing = surface.thingAt(event);
      if (!thing && picture.axis)
        return this.#view.seek(picture.axis.timeAt(event.offsetX / surface.scale));
      if (this.#live?.pick(thing)) return;
      if (!thing) return this.#view.select({});
      if (thing.message) this.#playback.pause();
      if (thing.operation) this.#view.focus(thing.operation.name);
      else if (thing.note) this.#view.visit(startOf(thing.note));
      else this.#view.select(thing);
    });
    surface.node.addEventListener("pointermove", (event) => {
      surface.node.style.cursor = surface.thingAt(event) ? "pointer" : "";
    });
  }

  #measure() {
    for (const part of [this.#stage, this.#side, this.#runBar.surface]) part.measure();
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
    this.#root.classList.toggle("alone", view.isAlone);
    // Only the state tables show what the entries of a log are.
    const hasLogs = view.model.strips.rows.length > 0 && view.model.swarm.length === 0;
    this.#root.classList.toggle("with-logs", hasLogs);
    // Pictures go first: text on a canvas would force the changed panels to be styled early.
    this.#legend.draw(view, this.#drawPictures());
    const { title, warnings } = view.model.header;
    this.#heading.update([title, ...warnings], () => [
      element("h1", title),
      warnings.map((warning) => element("p.alarm", warning)),
    ]);
    setText(this.#clock, view.model.clock.moment(view.cursor.time));
    this.#controls.draw(view, this.#playback);
    this.#story.draw(view);
    this.#live?.draw();
    if (!view.isAlone || hasLogs) this.#side.draw(view);
    // Rebuilding a panel may remove the focused button, and the keys must keep working.
    if (hadFocus && shadow.activeElement === null) this.#focus();
  }

  #drawPictures() {
    if (this.#runBar.surface.width > 0) this.#runBar.draw(this.#view);
    return this.#stage.draw(this.#view);
  }
}

/** Shows `replay` in `parent`. With `{fragment: true}` the player owns the page's URL and keys. */
function mount(parent, replay, options) {
  return new Player(parent, replay, options);
}

globalThis.Peerglass = { mount };
