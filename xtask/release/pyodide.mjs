// node pyodide.mjs RUNTIME WHEEL FOLDER SCRIPT [ARGUMENT…]
// Runs a Python script in the Pyodide of the folder RUNTIME, with FOLDER as its working directory.

import { readFileSync } from "node:fs";
import process from "node:process";

const [runtime, wheel, root, ...argv] = process.argv.slice(2);
const { loadPyodide } = await import(`${runtime}/pyodide.mjs`);
const pyodide = await loadPyodide();
await pyodide.loadPackage(wheel, { messageCallback() {} });
pyodide.mountNodeFS("/mounted", root);
pyodide.FS.chdir("/mounted");
pyodide.pyimport("sys").argv = pyodide.toPy(argv);
try {
  pyodide.runPython(readFileSync(argv[0], "utf8"), { filename: argv[0] });
} catch (error) {
  process.stderr.write(`${error.message}\n`);
  process.exitCode = 1;
}
