// The page's own modules under Node, against a real Jupyter server. It reads and writes lines of JSON.
// Only what JupyterLab and the browser would provide is replaced here.
import { resolveObjectURL } from "node:buffer";
import { createInterface } from "node:readline";
import { Copies } from "../../../superlearner/frontend/lab/course_panel/copies.js";
import { serverSource } from "../../../superlearner/frontend/lab/course_panel/sources.js";
import { goalOf, withProgress } from "../../../superlearner/frontend/lab/course_panel/standing.js";
import { workRequests } from "../../../superlearner/frontend/server_work/requests.js";
import { ServerStore } from "../../../superlearner/frontend/server_work/store.js";
import { Work } from "../../../superlearner/frontend/site/work/transfer.js";

const address = new URL(process.argv[2]);
const baseUrl = `${address.origin}/`;
const token = address.searchParams.get("token");

const ServerConnection = {
  makeSettings: () => ({ baseUrl }),
  makeRequest: (url, options) => fetch(url, { ...options, headers: { Authorization: `token ${token}` } }),
  ResponseError: { create: async (response) => new Error(`${response.status}: ${await response.text()}`) },
};

const quoted = (path) => path.split("/").map(encodeURIComponent).join("/");

async function requestContents(path, query, options) {
  const response = await ServerConnection.makeRequest(`${baseUrl}api/contents/${quoted(path)}${query}`, options);
  if (!response.ok) throw await ServerConnection.ResponseError.create(response);
  return response.json();
}

const contents = {
  get: (path, { content }) => requestContents(path, `?content=${Number(content)}`),
  save: (path, model) => requestContents(path, "", { method: "PUT", body: JSON.stringify(model) }),
  getDownloadUrl: async (path) => `${baseUrl}files/${quoted(path)}?token=${token}`,
};

/** The panel of the open notebook, if there is one. */
let panels = [];
let downloaded;
globalThis.document = {
  createElement: () => ({
    click() {
      downloaded = resolveObjectURL(this.href);
    },
  }),
};

function panelOf({ path, text }) {
  const model = { dirty: false, toString: () => text };
  const widgets = JSON.parse(text).cells.map(({ cell_type, source }) => ({
    model: { type: cell_type, sharedModel: { getSource: () => [source].flat().join("") } },
  }));
  return { context: { path, model, isReady: true, revert() {} }, content: { widgets } };
}

const store = new ServerStore(contents, "", workRequests(ServerConnection));
const work = new Work({ shell: { widgets: () => panels } }, baseUrl, store);
const source = serverSource(ServerConnection, "");

const acts = {
  async download() {
    downloaded = undefined;
    const warning = await work.download();
    if (warning) throw new Error(warning);
    return Buffer.from(await downloaded.arrayBuffer()).toString("base64");
  },

  import: ({ archive }) => work.import(new File([Buffer.from(archive, "base64")], "work.zip")),

  async continue() {
    const [outline, progress] = await Promise.all([source.outline(), source.progress()]);
    const all = withProgress(outline, progress).flatMap((part) => part.notebooks);
    const [currentWidget] = panels;
    const tracker = { currentWidget, currentChanged: { connect() {} }, filter: (is) => panels.filter(is) };
    const copies = new Copies(tracker, source);
    await copies.load(all.map(({ name }) => name));
    const open = currentWidget && all.find(({ name }) => name === copies.of(currentWidget).lesson);
    return copies.pathOf(goalOf(all, open, true).notebook.name);
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line);
  panels = request.open ? [panelOf(request.open)] : [];
  const reply = await acts[request.act](request).then(
    (result) => ({ result }),
    (error) => ({ error: error.stack }),
  );
  console.log(JSON.stringify(reply));
}
process.exit(); // `Work` still listens for other tabs
