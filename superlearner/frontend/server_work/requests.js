// Calls the routes of `superlearner.cli.work_extension`.

/** Milliseconds that the server has to reply. */
const PATIENCE = 30_000;

/**
 * @param {any} ServerConnection JupyterLab's.
 * @returns {(route: string, options?: RequestInit) => Promise<any>}
 */
export function workRequests(ServerConnection) {
  const settings = ServerConnection.makeSettings();
  return async (route, options) => {
    const url = `${settings.baseUrl}superlearner-work/${route}`;
    const signal = AbortSignal.timeout(PATIENCE);
    const response = await ServerConnection.makeRequest(url, { signal, ...options }, settings);
    if (!response.ok) throw await ServerConnection.ResponseError.create(response);
    return response.json();
  };
}
