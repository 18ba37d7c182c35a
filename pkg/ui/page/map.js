// The map: namespaces as boxes, workloads as nodes, and an arrow with its ports for each pair.
import { useEffect, useLayoutEffect, useState } from "./lib/hooks.js";
import { count, fullName, html, link, Missing, Pending, useAnswer } from "./common.js";

const maxPairs = 100;
const maxPorts = 3; // on one arrow

const outcome = (edge) => (edge.denied > 0 ? "denied" : edge.audited > 0 ? "audit" : "allowed");
const pairName = (edge) => `${fullName(edge.source)} → ${fullName(edge.destination)}`;
const byName = (a, b) => `${pairName(a)} ${a.port}`.localeCompare(`${pairName(b)} ${b.port}`);

const portText = (edge) => edge.port.replace("/TCP", "");
const portWidth = (edge) => 14 + 8 * portText(edge).length;
const labelWidth = (edges) => edges.slice(0, maxPorts).reduce((sum, e) => sum + portWidth(e), edges.length > maxPorts ? 40 : 0);

// useLayout places the pairs. It keeps the former layout until the new one is ready.
function useLayout(pairs) {
  const [layout, set] = useState({});
  const names = [...pairs.keys()].slice(0, maxPairs).sort();
  const shape = names.map((name) => pairs.get(name)).map((edges) => ({
    source: edges[0].source, destination: edges[0].destination, width: labelWidth(edges), open: edges.some((e) => e.denied == 0),
  }));
  useEffect(() => {
    const worker = new Worker("layout.js", { type: "module" });
    worker.onmessage = ({ data }) => set({ ...data, names });
    worker.onerror = () => set({ error: "The map cannot be drawn; narrow it with a filter." });
    worker.postMessage(shape);
    return () => worker.terminate();
  }, [JSON.stringify(shape)]);
  return layout;
}

const Box = ({ x, y, width, height }) => html`<rect x=${x - width / 2} y=${y - height / 2} width=${width} height=${height} rx="8" />`;

function Ports({ edges, flow, route: { x, y } }) {
  let right = x - labelWidth(edges) / 2;
  const ports = edges.slice(0, maxPorts).sort(byName).map((e) => {
    const width = portWidth(e);
    right += width;
    return html`<a class="port ${outcome(e)} ${e.flow == flow ? "chosen" : ""}" href=${link({ flow: e.flow })} aria-label="${pairName(e)} ${e.port} ${outcome(e)}">
      <${Box} x=${right - width / 2} y=${y} width=${width - 2} height=${19} /><text x=${right - width / 2} y=${y}>${portText(e)}</text>
    </a>`;
  });
  return html`${ports}${edges.length > maxPorts && html`<text class="muted" x=${right + 20} y=${y - 8}>+${edges.length - maxPorts}</text>`}`;
}

function Drawing({ pairs, flow, zoom }) {
  const { width, height, nodes, routes, names, error } = useLayout(pairs);
  const [pointed, point] = useState(); // a workload or a pair
  if (!nodes) return html`<${Pending} error=${error} />`;
  const arrows = names.map((name, i) => ({ name, edges: pairs.get(name), route: routes[i] })).filter((a) => a.edges);
  const focus = pointed ?? arrows.find((a) => a.edges.some((e) => e.flow == flow))?.name;
  const tone = (a) => (!focus ? "" : a.name == focus || a.name.split(" → ").includes(focus) ? "near" : "far");
  const hover = (name) => ({ onMouseEnter: () => point(name), onMouseLeave: () => point() });
  const filterOf = (n) => (n.namespace && !/[: ]/.test(n.name) ? `--pod ${fullName(n)}` : n.name.includes(".") ? `--dns ${n.name}` : "");
  const size = { width: `${100 * zoom}%`, height: `${100 * zoom}%`, maxWidth: `${1.3 * width * zoom}px` };
  return html`<svg viewBox="0 0 ${width} ${height}" style=${size} role="group" aria-label="Connections between workloads">
    ${["allowed", "denied", "audit"].map((o) => html`
      <marker id=${o} class=${o} markerUnits="userSpaceOnUse" markerWidth="10" markerHeight="8" refX="10" refY="4" orient="auto"><path d="M0 0L10 4L0 8z" /></marker>`)}
    ${nodes.filter((n) => !n.name).map((n) => html`
      <g class="namespace"><${Box} ...${n} /><text x=${n.x - n.width / 2 + 4} y=${n.y - n.height / 2 - 10}>${n.namespace}</text></g>`)}
    ${arrows.map((a) => [...new Set(a.edges.map(outcome))].reverse().map((o) => html`<path class="arrow ${o} ${tone(a)}" d=${a.route.path} marker-end="url(#${o})" />`))}
    ${arrows.map((a) => html`<g key=${a.name} ...${hover(a.name)}><${Ports} ...${a} flow=${flow} /></g>`)}
    ${nodes.filter((n) => n.name).map((n) => html`
      <a class="workload" href=${filterOf(n) ? link({ filter: filterOf(n), flow: "" }) : null} ...${hover(fullName(n))}>
        <${Box} ...${n} /><text x=${n.x} y=${n.y}>${n.name}</text>
      </a>`)}
  </svg>`;
}

const Denials = ({ edges, flow }) => html`<section class="denials" aria-label="Denied connections">
  <h2>${count(edges.length, "denied connection")} <span class="muted">Choose one to see the rule.</span></h2>
  <ul>${edges.sort(byName).map((e) => html`<li key=${pairName(e) + e.port}>
    <a href=${link({ flow: e.flow })} class=${e.flow == flow ? "selected" : ""} title="${pairName(e)}: ${count(+e.denied || e.audited, "time")}">
      <span>${pairName(e)}</span> <span class=${outcome(e)}>${e.port}${outcome(e) == "audit" && " (audit)"}</span>
    </a></li>`)}</ul>
</section>`;

export function MapView({ filter, flow }) {
  const { data, error } = useAnswer("map", filter, 3000);
  const [zoom, setZoom] = useState(1);
  // The panel narrows the list, which moves its rows.
  useLayoutEffect(() => void document.querySelector(".denials .selected")?.scrollIntoView({ block: "nearest" }), [flow, !data]);
  if (!data) return html`<${Pending} error=${error} />`;
  const pairs = Map.groupBy(data.edges, pairName);
  const denied = data.edges.filter((e) => outcome(e) != "allowed");
  return html`
    <${Missing} nodes=${data.unavailableNodes} error=${error} />
    ${(pairs.size > maxPairs || data.omittedFlows > 0) && html`<p class="notice">The map shows only the most denied and busiest pairs. Narrow it with a filter.</p>`}
    ${pairs.size == 0 ? html`<p class="empty">The history holds no connection${filter && " that matches the filter"}. New ones appear here.</p>` : html`
      <div class="bar legend">
        <span class="allowed">allowed</span><span class="denied">denied at least once</span><span class="audit">audit: denied, but let through</span>
        <button aria-label="Zoom out" disabled=${zoom == 1} onClick=${() => setZoom(zoom / 1.5)}>−</button>
        <button aria-label="Zoom in" onClick=${() => setZoom(zoom * 1.5)}>+</button>
      </div>
      <div class="scroll map"><${Drawing} pairs=${pairs} flow=${flow} zoom=${zoom} /></div>`}
    ${denied.length > 0 && html`<${Denials} edges=${denied} flow=${flow} />`}`;
}
