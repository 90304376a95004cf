// Builds elements. Strings become text nodes, so nothing from a run is ever parsed as markup.

/** Creates an element from `"tag.class.class"`. Children that are null or false are left out. */
export function element(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const node = document.createElement(tag);
  node.classList.add(...classes);
  node.append(...present(children));
  return node;
}

export function button(selector, onClick, ...children) {
  const node = element(selector, ...children);
  node.type = "button";
  node.addEventListener("click", onClick);
  return node;
}

export function labelled(node, label) {
  node.title = label;
  node.setAttribute("aria-label", label);
  return node;
}

function present(children) {
  return children.flat(Infinity).filter((child) => child != null && child !== false);
}

/** A part of the page that is rebuilt only when the things that it shows change. */
export class Panel {
  #shown = null;

  constructor(selector) {
    this.node = element(selector);
  }

  update(things, build) {
    const shown = this.#shown;
    if (shown?.length === things.length && things.every((thing, i) => thing === shown[i])) return;
    this.#shown = things;
    this.node.replaceChildren(...present([build()]));
  }
}
