// Requests to the server. It is the user's own weir ui, or a shared one behind a login proxy.

// The page of a shared server sets this before it loads any module.
export const shared = "shared" in document.documentElement.dataset;

// The server gives up after 30 s. Without a limit here, a silent proxy would leave an old answer on the page.
const patience = 40_000;
const loginEnded = "The proxy asks for a login; reload the page.";

/** @type {(response: Response, type: string) => boolean} */
const hasType = (response, type) => response.headers.get("Content-Type")?.startsWith(type) ?? false;

/**
 * failure says what is wrong with a response, or returns "". The server's own errors are plain text, and it never redirects.
 * @param {Response} response
 */
async function failure(response) {
  const isPage = hasType(response, "text/html");
  if (response.type == "opaqueredirect" || response.status == 401) return loginEnded;
  if (isPage && (response.ok || response.status == 403)) return loginEnded;
  if (response.ok) return "";

  const text = hasType(response, "text/plain") ? (await response.text()).trim() : "";
  if (response.headers.has("Weir-No-Answer")) {
    return shared ? `Weir's relay does not answer (${text}); check the pod of weir-relay.` : `The agent or relay does not answer; check it with weir status. (${text})`;
  }
  return text || `The proxy answers with the status ${response.status}; check that Weir's UI runs.`;
}

/**
 * request returns a good response, or throws a sentence for the user.
 * @param {string} url
 * @param {RequestInit} [options]
 */
export async function request(url, options = {}) {
  if (shared) {
    const limit = AbortSignal.timeout(patience);
    // A redirect is not followed, because each one would begin another login.
    options = { ...options, redirect: "manual", signal: options.signal ? AbortSignal.any([options.signal, limit]) : limit };
  }
  const response = await fetch(url, options).catch(() => {
    throw new Error(shared ? "Weir's UI does not answer; check your connection, or reload the page." : "weir ui does not answer; start it again and open the address that it prints");
  });

  const problem = await failure(response);
  if (problem) throw new Error(problem);
  return response;
}

/**
 * chunks yields the text of a stream. A shared server sends it as a series of answers, each of which names the next.
 * @param {Response} response
 * @param {AbortSignal} signal
 */
export async function* chunks(response, signal) {
  while (response.body) {
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) yield chunk.value;

    const next = response.headers.get("Weir-Next");
    if (!next) return;
    response = await request(`api/stream?${new URLSearchParams({ next })}`, { signal });
  }
}
