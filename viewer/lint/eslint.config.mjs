// ESLint's packages must be beside this file, so `cargo xtask check viewer` runs a copy of it.

import js from "@eslint/js";

// All that the player may use of the browser: nothing here can load or store anything.
const BROWSER = [
  "AbortController",
  "Option",
  "ResizeObserver",
  "URLSearchParams",
  "cancelAnimationFrame",
  "document",
  "history",
  "location",
  "requestAnimationFrame",
  "structuredClone",
  "window",
];

// The playground also runs a worker, stores edits and packs links.
const PLAYGROUND = [
  "Blob",
  "CompressionStream",
  "DecompressionStream",
  "Response",
  "TextEncoder",
  "TransformStream",
  "URL",
  "WebAssembly",
  "Worker",
  "atob",
  "btoa",
  "clearTimeout",
  "fetch",
  "localStorage",
  "navigator",
  "self",
  "setTimeout",
];

const MARKUP = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "write"];

export default [
  js.configs.recommended,
  {
    languageOptions: {
      ecmaVersion: 2023,
      // `STYLE` is the text of style.css, which crates/trace/src/replay/html.rs supplies.
      globals: Object.fromEntries([...BROWSER, "STYLE"].map((name) => [name, "readonly"])),
    },
    rules: {
      eqeqeq: ["error", "always", { null: "ignore" }],
      "max-lines": ["error", 400],
      "max-lines-per-function": ["error", 50],
      "no-eval": "error",
      "no-new-func": "error",
      "no-var": "error",
      "prefer-const": ["error", { destructuring: "all" }],
      "no-restricted-properties": [
        "error",
        ...MARKUP.map((property) => ({ property, message: "Text from a run must stay text." })),
      ],
    },
  },
  {
    files: ["playground/*.js"],
    languageOptions: { globals: Object.fromEntries(PLAYGROUND.map((name) => [name, "readonly"])) },
  },
];
