// Links, calls and small parts that all views use.
import { h } from "./lib/preact.js";
import { useEffect, useState } from "./lib/hooks.js";
import htm from "./lib/htm.js";
import { request } from "./server.js";

export const html = htm.bind(h);

// The state of the page is the fragment of its address: view; the choices filter, namespace, workload, verdict,
// since and as; and the selections arrow, edge, flow, policy and endpoint.
export const state = () => Object.fromEntries(new URLSearchParams(location.hash.slice(1)));

// link returns the address of the present state with changes. An empty value removes its key.
export const link = (changes) => "#" + new URLSearchParams(Object.entries({ ...state(), ...changes }).filter(([, v]) => v));

// viewLink returns the address of a view in which only the given things are selected.
export const viewLink = (view, selected) => link({ view, flow: "", edge: "", arrow: "", policy: "", endpoint: "", ...selected });

export const sleep = (ms) => new Promise((done) => setTimeout(done, ms));

// call returns the response of the server, or throws its message. The argument is a text or URLSearchParams.
export async function call(question, argument, options) {
  const query = argument instanceof URLSearchParams ? argument : new URLSearchParams({ q: argument ?? "" });
  return request(`api/${question}?${query}`, options);
}

// useAnswer returns {data, error}, and {} at first. With every (ms) it asks again while the page is visible.
// A failure keeps the last data, so that a restart of the agent does not close a panel or discard an edit.
export function useAnswer(question, argument, every) {
  const [answer, set] = useState({});
  useEffect(() => {
    const end = new AbortController();
    (async () => {
      do {
        const next = await call(question, argument, { signal: end.signal })
          .then((r) => r.json())
          .then((data) => ({ data }), (e) => ({ error: e.message }));
        if (!end.signal.aborted) set((old) => ({ data: old.data, ...next }));
        do await sleep(every ?? 1000);
        while (document.hidden);
      } while (every && !end.signal.aborted);
    })();
    return () => end.abort();
  }, [question, String(argument)]);
  return answer;
}

export const count = (n, noun) => `${Number(n).toLocaleString("en")} ${noun}${n == 1 ? "" : "s"}`;
export const fullName = (o) => (o.namespace ? `${o.namespace}/${o.name}` : o.name);
export const place = (file, line) => (line ? `${file}:${line}` : file);
export const baseName = (file) => (!file || file.startsWith("kubernetes/") ? "Kubernetes" : file.split("/").pop());

export const Problem = ({ text }) => text && html`<pre class="problem" role="alert">${text}</pre>`;
export const Pending = ({ error }) => (error ? html`<${Problem} text=${error} />` : html`<p class="empty">Loading…</p>`);
export const Missing = ({ nodes, error }) =>
  error ? html`<p class="notice">Out of date: ${error}</p>` : nodes.length > 0 && html`<p class="notice">Incomplete: no answer from ${nodes.join(", ")}.</p>`;
export const Chips = ({ items }) => html`<ul class="chips">${items.map((item) => html`<li>${item}</li>`)}</ul>`;

// Panel shows the details of the thing that is selected under a key of the state.
export function Panel({ of, title, children }) {
  useEffect(() => {
    const opener = document.activeElement;
    const close = (e) => e.key == "Escape" && e.target.tagName != "TEXTAREA" && (location.hash = link({ [of]: "" }));
    // The table keeps the arrow keys, and a text field keeps the keys of somebody who has begun to type.
    if (!opener.matches("[role=grid], input, textarea")) document.querySelector("aside")?.focus();
    addEventListener("keydown", close);
    return () => {
      removeEventListener("keydown", close);
      if (document.activeElement.matches("body, aside, aside *")) opener.focus({ preventScroll: true });
    };
  }, []);
  return html`<aside aria-label="Details" tabindex="-1">
    <div class="bar"><h2>${title}</h2><a class="button" href=${link({ [of]: "" })}>Close</a></div>
    ${children}
  </aside>`;
}

// Listing is a table with a search box. cells returns the cells of an item, text its searched text.
export function Listing({ noun, head, items, text, cells, selected }) {
  const most = 300;
  const [search, setSearch] = useState("");
  const found = items.filter((item) => text(item).toLowerCase().includes(search.toLowerCase()));
  return html`
    <div class="bar">
      <input type="search" aria-label="Search ${noun}" placeholder="Search ${noun}" onInput=${(e) => setSearch(e.target.value)} />
      <span class="muted">${Math.min(found.length, most)} of ${items.length}</span>
    </div>
    <div class="scroll"><table>
      <thead><tr>${head.map((name) => html`<th>${name}</th>`)}</tr></thead>
      <tbody>${found.slice(0, most).map((item) => html`<tr class=${selected(item) ? "selected" : ""}>${cells(item).map((c) => html`<td>${c}</td>`)}</tr>`)}</tbody>
    </table></div>`;
}
