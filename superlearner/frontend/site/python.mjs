// Stands in the site for Pyodide's own module, and starts Python as soon as it is imported.
//
// All packages come unpacked in one file, and what a first cell imports is imported before anybody asks for it.

const output = { stdout: console.log, stderr: console.error };

async function fetchPackages(name) {
  const { body } = await fetch(new URL(name, import.meta.url));
  return new Uint8Array(await new Response(body.pipeThrough(new DecompressionStream("gzip"))).arrayBuffer());
}

/** Write the files: four bytes with the length of the index, the index of names and sizes, the contents. */
export function unpack(FS, folder, packed) {
  let end = 4 + new DataView(packed.buffer).getUint32(0, true);
  const folders = new Set();
  for (const [name, size] of JSON.parse(new TextDecoder().decode(packed.subarray(4, end)))) {
    const path = `${folder}/${name}`;
    const parent = path.slice(0, path.lastIndexOf("/"));
    if (!folders.has(parent)) {
      FS.mkdirTree(parent);
      folders.add(parent);
    }
    FS.writeFile(path, packed.subarray(end, (end += size)), { canOwn: true });
  }
}

// Nothing reaches a worker that computes, so a running cell asks the page whether somebody wants it to stop.
const PATIENCE = 500;
let kernel; // what the page has called the kernel
let began = 0;
let next = 0;
let reachable = true; // without a service worker, the question goes to the web server
addEventListener("message", ({ data }) => {
  kernel ??= data?.argumentList?.[0]?.value;
  began = Date.now();
  next = began + PATIENCE;
});

/** Return when the kernel's button was last pressed. */
function pressed() {
  const request = new XMLHttpRequest();
  request.open("POST", `${kernel.baseUrl}api/stdin/interrupt`, false);
  try {
    request.send(JSON.stringify({ browsingContextId: kernel.browsingContextId, data: kernel.kernelId }));
    return Number(JSON.parse(request.response)) || 0;
  } catch {
    reachable = request.status === 0; // a network error may pass
    return 0;
  }
}

/** Python reads the number of a signal here, many times in a second; 2 is an interrupt. */
const signals = {
  get 0() {
    const now = Date.now();
    if (now < next || !reachable) return 0;
    const when = pressed();
    next = Date.now() + PATIENCE; // a busy page answers late, and the cell must get its time between two questions
    if (when < began) return 0;
    began = now;
    return 2;
  },
  set 0(_) {},
};

async function start() {
  // The large files are named by their content. Only this list of their names must be fetched on every visit.
  const names = await (await fetch(new URL("current.json", import.meta.url), { cache: "no-cache" })).json();
  const packages = fetchPackages(names.packages);
  const indexURL = new URL(`${names.runtime}/`, import.meta.url).href;
  const { loadPyodide: load } = await import(`${indexURL}pyodide.mjs`);
  const pyodide = await load({
    indexURL,
    stdout: (line) => output.stdout(line),
    stderr: (line) => output.stderr(line),
    fsInit: async (FS, { sitePackages }) => unpack(FS, sitePackages, await packages),
  });
  pyodide.runPython("import first_imports, pyodide_kernel");
  return pyodide;
}

const started = start();

export async function loadPyodide({ stdout, stderr }) {
  Object.assign(output, { stdout, stderr });
  const pyodide = await started;
  pyodide.setInterruptBuffer(signals);
  return pyodide;
}
