// The bar of live controls. It knows no rules: the simulation says what is possible. The controls
// keep their elements and places, so that a click or the focus survives every update.

import { Panel, button, element, labelled, setText } from "./dom.js";

/** A partition of more peers offers only those that are selected in the picture or the menu. */
const MOST_TOGGLES = 16;
const MOST_IN_MENU = 100;

export class LiveActions {
  #view;
  #controls = null;
  /** The peers on one side of the partition that is being drawn, or null. */
  #side = null;
  #buttons = new Map();
  #toggles = new Panel("span.live-group");
  #text = labelled(element("input"), "Request to send");
  #status = element("span.live-status");
  #code = labelled(element("textarea"), "Python that repeats this run");
  #copied = element("p");
  #dialog;
  #menus;
  #onPeer;
  #drawing;

  /** `act` sends a request, and `python` resolves to the program that repeats the run. */
  constructor(view, playback, { act, python }) {
    this.#view = view;
    const menu = (label) => new LiveMenu(label, playback);
    this.#menus = {
      peer: menu("Peer to control"),
      timer: menu("Timer to fire"),
      request: menu("Examples of requests to send"),
      message: menu("Message to control"),
      delay: menu("Length of the delay"),
    };
    this.#onPeer = this.#peerControls(act, playback);
    this.#drawing = this.#partitionControls(act);
    this.#status.setAttribute("role", "status");
    this.node = element(
      "section.live",
      this.#onPeer,
      this.#drawing,
      this.#networkControls(act, playback),
      this.#messageControls(act),
      this.#status,
      this.#pythonControls(python, playback),
    );
    this.node.setAttribute("aria-label", "Live controls");
  }

  /** While a partition is being drawn, a click on a peer moves it to the other side. */
  pick(thing) {
    const peer = thing?.peer ?? null;
    if (this.#side === null || peer === null) return false;
    if (!this.#canCut(peer)) return true;
    if (!this.#side.delete(peer)) this.#side.add(peer);
    this.#view.select(this.#side.has(peer) ? { peer } : {});
    return true;
  }

  draw(controls, status, isAlarm) {
    const [{ model, peer, message }, menus] = [this.#view, this.#menus];
    this.#controls = controls;
    const peers = model.rows.peers.map(({ id, label }) => [id, label]);
    menus.peer.list([["", "Peer…"], ...peers]).choose(peer);
    menus.timer.list(this.#ofPeer?.timers, "No timer");
    this.#drawRequests();
    const messages = controls?.messages.slice(0, MOST_IN_MENU) ?? [];
    if (messages.length > 0) messages.unshift(["", "Message…"]);
    menus.message.list(messages, "No message").choose(message?.record);
    if (controls) menus.delay.list(controls.delays.map((delay) => [delay, delay]));
    for (const [node, { text, isPossible }] of this.#buttons) {
      setText(node, typeof text === "string" ? text : text());
      node.disabled = !isPossible();
    }
    this.#onPeer.hidden = this.#side !== null;
    this.#drawing.hidden = this.#side === null;
    if (this.#side) this.#drawToggles(peers);
    setText(this.#status, this.#side ? "Click the peers of one side." : status);
    this.#status.classList.toggle("alarm", isAlarm);
  }

  /** An empty field stands for the first request of the menu, which it shows as its placeholder. */
  #drawRequests() {
    const { requests = [], forms = [] } = this.#ofPeer ?? {};
    const labels = [...new Set([...requests.map(([, label]) => label), ...forms])];
    const entries = labels.map((label) => [label, label]);
    if (entries.length > 0) entries.unshift(["", "Examples"]);
    this.#menus.request.list(entries, "Examples").choose("");
    const placeholder = labels[0] ?? "No request";
    if (this.#text.placeholder !== placeholder) this.#text.placeholder = placeholder;
    // Disabling the field between two replies would take the focus from it.
    if (this.#ofPeer) this.#text.disabled = labels.length === 0;
  }

  /** The controls, if they are those of the selected peer. */
  get #ofPeer() {
    return this.#controls?.peer === this.#view.peer ? this.#controls : null;
  }

  #canCut(peer) {
    return peer < (this.#controls?.peers ?? Infinity);
  }

  #button(text, isPossible, onClick) {
    // The second half of a double click would restart the peer that the first has crashed.
    const node = button("button", (event) => event.detail < 2 && onClick());
    this.#buttons.set(node, { text, isPossible });
    return node;
  }

  #peerControls(act, playback) {
    const { peer, timer } = this.#menus;
    peer.node.addEventListener("change", () => this.#view.select({ peer: peer.number }));
    return element(
      "span.live-group.live-wide",
      peer.node,
      this.#button(
        () => (this.#ofPeer?.restart ? "Restart" : "Crash"),
        () => this.#ofPeer?.crash || this.#ofPeer?.restart,
        () => act({ do: this.#ofPeer?.restart ? "restart" : "crash" }),
      ),
      this.#button(
        "Fire",
        () => timer.number !== null,
        () => act({ do: "fire", timer: timer.number }),
      ),
      timer.node,
      this.#requestControls(act, playback),
    );
  }

  #requestControls(act, playback) {
    const [field, menu] = [this.#text, this.#menus.request.node];
    const send = this.#button(
      "Send",
      () => !menu.disabled,
      () => act({ do: "ask", text: field.value.trim() || field.placeholder }),
    );
    Object.assign(field, { disabled: true, spellcheck: false, autocapitalize: "off" });
    field.addEventListener("focus", () => playback.pause());
    field.addEventListener("keydown", ({ key }) => key === "Enter" && send.click());
    menu.classList.add("live-examples");
    menu.addEventListener("change", () => {
      field.value = menu.value;
      this.#view.changed();
    });
    return [send, field, menu];
  }

  #messageControls(act) {
    const [view, { message, delay }] = [this.#view, this.#menus];
    message.node.addEventListener("change", () =>
      view.select({ message: view.model.messages.where("id", message.number).rows[0] }),
    );
    const control = (text) =>
      this.#button(
        text,
        () => this.#controls?.messages.some(([record]) => record === view.message?.record),
        () => act({ do: text.toLowerCase(), message: view.message.record, by: delay.node.value }),
      );
    return element(
      "span.live-group",
      message.node,
      ["Drop", "Duplicate", "Delay"].map(control),
      delay.node,
    );
  }

  #networkControls(act, playback) {
    const toggle = () => {
      this.#side = this.#side ? null : new Set();
      playback.pause();
    };
    return element(
      "span.live-group",
      this.#button(
        () => (this.#side ? "Cancel" : "Partition…"),
        () => this.#side || (this.#controls && this.#view.model.peers.size > 1),
        toggle,
      ),
      this.#button(
        "Heal",
        () => this.#controls?.heal,
        () => act({ do: "heal" }),
      ),
    );
  }

  #partitionControls(act) {
    const cut = () => {
      act({ do: "partition", side: [...this.#side] });
      this.#side = null;
      this.#view.changed();
    };
    const hasTwoSides = () => this.#side?.size > 0 && this.#side.size < this.#view.model.peers.size;
    return element(
      "span.live-group.live-wide",
      this.#toggles.node,
      this.#button("Cut off", () => this.#controls && hasTwoSides(), cut),
    );
  }

  #drawToggles(peers) {
    const isOffered = ([id]) =>
      peers.length <= MOST_TOGGLES || this.#side.has(id) || id === this.#view.peer;
    const offered = peers.filter(isOffered).filter(([id]) => this.#canCut(id));
    this.#toggles.update(offered.flat(), () =>
      offered.map(([peer, label]) => button("button", () => this.pick({ peer }), label)),
    );
    offered.forEach(([peer], i) =>
      this.#toggles.node.children[i].setAttribute("aria-pressed", this.#side.has(peer)),
    );
  }

  #pythonControls(python, playback) {
    const close = button("button", () => this.#dialog.close(), "Close");
    this.#dialog = element("dialog", this.#copied, this.#code, close);
    this.#dialog.setAttribute("aria-label", "The run as Python");
    this.#dialog.addEventListener("keydown", (event) => event.stopPropagation());
    this.#code.readOnly = true;
    const copy = async () => {
      playback.pause();
      const program = await python();
      if (program) await this.#copy(program);
    };
    return [button("button", copy, "Copy as Python"), this.#dialog];
  }

  async #copy(program) {
    this.#code.value = program;
    this.#dialog.showModal();
    this.#code.select();
    try {
      await window.navigator.clipboard.writeText(program);
      setText(this.#copied, "Copied. This program repeats the run.");
    } catch {
      // A notebook's frame may have no access to the clipboard.
      setText(this.#copied, "Copy this program to repeat the run.");
    }
  }
}

/** A menu whose entries change as the simulation runs. */
class LiveMenu extends Panel {
  constructor(label, playback) {
    super("select");
    labelled(this.node, label);
    for (const type of ["pointerdown", "focus"])
      this.node.addEventListener(type, () => playback.pause());
  }

  get number() {
    return this.node.value === "" ? null : Number(this.node.value);
  }

  /** Shows `[value, text]` pairs, or else the text `none`. A choice stays while it is listed. */
  list(entries = [], none = "") {
    const shown = entries.length > 0 ? entries : [["", none]];
    const chosen = this.node.selectedIndex > 0 && this.node.selectedOptions[0].text;
    this.update(shown.flat(), () =>
      shown.map(([value, text]) => new Option(text, value, false, text === chosen)),
    );
    this.node.disabled = entries.length === 0;
    return this;
  }

  choose(value) {
    const index = Math.max(
      0,
      [...this.node.options].findIndex((it) => it.value === `${value}`),
    );
    if (this.node.selectedIndex !== index) this.node.selectedIndex = index;
  }
}
