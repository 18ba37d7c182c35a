// The endpoints, and the timeline of one.
import { Chips, html, link, Listing, Missing, Panel, Pending, useAnswer, viewLink } from "./common.js";
import { time } from "./event.js";

const duration = (micros) => (micros < 1e6 ? `${(micros / 1000).toFixed(2)} ms` : `${(micros / 1e6).toFixed(1)} s`);

// Timeline draws the stations one after the other. It leaves out the waits between them, which may be hours.
function Timeline({ stations }) {
  const total = stations.reduce((sum, s) => sum + Number(s.micros), 1);
  let before = 0;
  const rows = stations.map((s) => {
    const style = { marginLeft: `${(100 * before) / total}%`, width: `${(100 * s.micros) / total}%` };
    before += Number(s.micros);
    return html`<tr>
      <td>${s.name}</td><td class="muted">${time(s.started)}</td><td>${!s.done ? "waiting" : s.micros >= 5 && duration(s.micros)}</td>
      <td>${s.error ? html`<span class="denied">${s.error}</span>` : html`<div class="span" style=${style} />`}</td>
    </tr>`;
  });
  return html`<table class="timeline"><thead><tr><th>Station</th><th>Began</th><th colspan="2">Duration</th></tr></thead><tbody>${rows}</tbody></table>`;
}

const State = ({ state }) => html`<span class="badge ${state == "ready" ? "allowed" : "audit"}">${state}</span>`;

const Endpoint = ({ endpoint: e }) => html`
  <p><${State} state=${e.state} /> endpoint ${e.id} on ${e.node}</p>
  ${e.reason && html`<p class="notice">${e.reason}</p>`}
  <p><a href=${viewLink("flows", { namespace: "", verdict: "", filter: e.addresses.map((a) => `--ip ${a}`).join(" ") })}>Show its flows</a></p>
  <h3>From CNI ADD to the first packet</h3><${Timeline} stations=${e.stations} />
  <h3>Labels</h3><${Chips} items=${e.labels} />`;

export function Endpoints({ name }) {
  const { data, error } = useAnswer("endpoints", name, 5000);
  if (!data) return html`<main><${Pending} error=${error} /></main>`;
  const all = data.endpoints.sort((a, b) => a.name.localeCompare(b.name));
  const chosen = all.filter((e) => e.name == name);
  const cells = (e) => [html`<a href=${link({ endpoint: e.name })}>${e.name}</a>`, html`<${State} state=${e.state} />`, e.node, e.addresses.join(", ")];
  return html`
    <main>
      <${Missing} nodes=${data.unavailableNodes} error=${error} />
      <${Listing} noun="endpoints" head=${["Pod", "State", "Node", "Addresses"]} items=${all} cells=${cells}
        text=${(e) => `${e.name} ${e.state} ${e.node} ${e.addresses}`} selected=${(e) => e.name == name} />
    </main>
    ${name && html`<${Panel} key=${name} of="endpoint" title=${name}>
      ${chosen.length ? chosen.map((e) => html`<${Endpoint} endpoint=${e} />`) : html`<p>This pod was deleted, or runs on a node that ${data.unavailableNodes.length > 0 ? "does not answer" : "this page does not show"}.</p>`}
    <//>`}`;
}
