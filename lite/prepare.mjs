// Runs prepare.py in the site's Pyodide: node prepare.mjs PYODIDE_FOLDER SCRIPT OUTPUT
import { readFileSync, writeFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

const [folder, script, output] = process.argv.slice(2);
const { loadPyodide } = await import(pathToFileURL(`${folder}/pyodide.mjs`));
const python = await loadPyodide({ packageBaseUrl: `${folder}/` });
const packages = ["micropip", "piplite", "ipykernel", "comm", "pyodide-kernel", "jedi", "ipython", "grail-pro"];
await python.loadPackage(packages, { messageCallback() {} });
try {
  python.runPython(readFileSync(script, "utf8"), { filename: script });
} catch (error) {
  console.error(error.message);
  process.exit(1);
}
writeFileSync(output, python.FS.readFile("prepared.zip"));
