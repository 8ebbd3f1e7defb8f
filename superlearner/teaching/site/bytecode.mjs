// Adds bytecode to the packages of a site: node bytecode.mjs FOLDER CELLS
//
// FOLDER has Pyodide and the packages; CELLS is a file with what visitors run first. Only what that imports is
// compiled: bytecode is larger than its source, and a first visit loads all of it.
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

// Pyodide asks Node.js for the user's id, which Windows lacks. Its own files belong to user 0, as in a browser.
process.getuid = () => 0;

const [folder, cells] = process.argv.slice(2);
const index = JSON.parse(readFileSync(`${folder}/pyodide-lock.json`, "utf-8"));
const { loadPyodide } = await import(pathToFileURL(`${folder}/pyodide.mjs`));
const pyodide = await loadPyodide({
  indexURL: `${folder}/`,
  packages: Object.keys(index.packages),
  env: { PYTHONNODEBUGRANGES: "1" }, // else a third of the bytecode says in which column a call is
});
pyodide.FS.mkdirTree("/site");
pyodide.FS.mount(pyodide.FS.filesystems.NODEFS, { root: folder }, "/site");
const run = (code) => pyodide.runPython(code, { globals: pyodide.toPy({ __name__: "__main__" }) });
run(`
import piplite.piplite, pyodide_kernel
pyodide_kernel.ipython_shell.send_comm = lambda *message: None
`);
run(readFileSync(cells, "utf-8"));
run(`${readFileSync(new URL("bytecode.py", import.meta.url), "utf-8")}
write_imports(Path("/site/first_imports.py"))
add_bytecode(Path("/site"), imported_files())
`);
process.exit(0); // a cell has started a clock
