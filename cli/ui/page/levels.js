// One level of the map, with a list of its connections: all namespaces, the workloads of one, or the peers of one workload.
import { useMemo, useRef, useState } from "./lib/hooks.js";
import { openMeaning, openOf } from "./card.js";
import { arrange } from "./columns.js";
import { html, link } from "./common.js";
import { Connections } from "./connections.js";
import { Mode } from "./coverage.js";
import { Drawing } from "./drawing.js";
import { cardFor, chosenOf, graphOf, hasVerdict } from "./graph.js";
import { scopeLink, scopeOf } from "./links.js";
import { Matrix, symbols } from "./matrix.js";
import { boxAround, extend, pointsOf } from "./places.js";
import { legibleScale, margin, zoomStep } from "./viewport.js";

/**
 * @typedef {import("./card.js").Facts} Facts
 * @typedef {import("./graph.js").Edge} Edge
 * @typedef {import("./graph.js").Graph} Graph
 * @typedef {import("./graph.js").Outcome} Outcome
 * @typedef {import("./graph.js").Scope} Scope
 * @typedef {{edge?: Edge, arrow?: import("./graph.js").Arrow, cards: string[]}} Selection
 * @typedef {{graph: Graph, scope: Scope, facts: Facts, selection: Selection}} Picture
 * @typedef {{layout?: import("./places.js").Layout, isCrowded?: boolean, hasGrown?: boolean}} Visit
 */

/** @type {Map<string, Visit>} the levels that were visited, so that going back shows the same picture */
const visits = new Map();

/** @type {(graph: Graph) => boolean} a larger level would block the page for seconds */
const canArrange = ({ cards, arrows }) => cards.length <= 200 && arrows.length <= 400;

/** Returns about the size that the drawing has beside the list; see --side in style.css. */
function room() {
  const side = innerWidth > 900 ? Math.min(680, Math.max(400, 0.35 * innerWidth)) : 0;
  return { width: innerWidth - side - 34 - 2 * margin, height: Math.max(400, innerHeight - 250) };
}

/** @type {(visit: Visit, graph: Graph) => boolean} whether its names would be too small to read */
function isCrowded(visit, graph) {
  if (graph.cards.length > 100 || graph.arrows.length > 150) return true;

  visit.layout = arrange(graph, room());
  const box = boxAround(pointsOf(visit.layout));
  return Math.min(room().width / box.width, room().height / box.height) < legibleScale;
}

/**
 * Returns the layout of a level, or nothing if it is a matrix. Unless the user chooses, its first graph decides that.
 * @type {(visit: Visit, graph: Graph, chosen?: string) => import("./places.js").Layout | undefined}
 */
function layoutOf(visit, graph, chosen) {
  if (graph.cards.length == 0) return;
  visit.isCrowded ??= isCrowded(visit, graph);
  if (chosen ? chosen == "matrix" : visit.isCrowded) return;

  if (!visit.layout && canArrange(graph)) visit.layout = arrange(graph, room());
  if (visit.layout && extend(visit.layout, graph)) visit.hasGrown = true;
  return visit.layout;
}

/** @type {(graph: Graph, scope: Scope, now: Record<string, string>) => Selection} */
function selectionOf(graph, scope, now) {
  const edge = chosenOf(graph.edges, now);
  if (!edge) {
    const arrow = graph.arrows.find((a) => a.id == now.arrow);
    return { arrow, cards: arrow ? [arrow.from, arrow.to] : [] };
  }

  const from = cardFor(scope, edge.source, "from").id;
  const to = cardFor(scope, edge.destination, "to").id;
  return { edge, arrow: graph.arrows.find((a) => a.from == from && a.to == to), cards: [from, to].filter((id) => graph.cards.some((c) => c.id == id)) };
}

/** @param {Scope & {mode?: string}} props */
const Trail = ({ namespace, workload, mode }) => html`<h2 class="trail">
  ${namespace ? html`<a href=${scopeLink({})}>All namespaces</a> › ` : "All namespaces"}
  ${workload ? html`<a href=${scopeLink({ namespace })}>${namespace}</a> › ${workload}` : namespace}
  <${Mode} mode=${mode} />
</h2>`;

/** @param {{graph: Graph, facts: Facts, staged?: boolean, isMatrix: boolean}} props */
function Legend({ graph, facts, staged, isMatrix }) {
  /** @type {(outcome: Outcome, text: string, title?: string) => unknown} */
  const key = (outcome, text, title) => html`<span class="${outcome} ${isMatrix ? "" : "line"}" title=${title}>${isMatrix && `${symbols[outcome]} `}${text}</span>`;

  const has = (/** @type {Outcome} */ outcome) => graph.cards.some((c) => c[outcome] > 0);

  return html`<div class="legend">
    ${key("allowed", "allowed")}${key("denied", "denied")}
    ${has("audit") && key("audit", "audit", "denied, but let through")}
    ${has("unknown") && key("unknown", "unknown", "one end is not heard, and cannot be judged")}
    ${has("closed") && key("closed", "closed", "denied, but it needs no action")}
    ${staged && [key("cut", "would be cut"), key("unjudged", "not judged")]}
    ${graph.cards.some((c) => openOf(c, facts).length > 0) && html`<span class="muted"><span class="open-tag">open</span> ${openMeaning}</span>`}
  </div>`;
}

/** @param {{controls: {current: import("./viewport.js").Controls}}} props */
const Zoom = ({ controls }) => html`<div class="tools">
  <button aria-label="Zoom out" onClick=${() => controls.current.zoom(1 / zoomStep)}>−</button>
  <button aria-label="Zoom in" onClick=${() => controls.current.zoom(zoomStep)}>+</button>
  <button onClick=${() => controls.current.fit()}>Fit</button>
</div>`;

/** @param {{isMatrix: boolean, canDraw: boolean}} props */
const Forms = ({ isMatrix, canDraw }) => html`<div class="tools">
  <button aria-pressed=${!isMatrix} disabled=${!canDraw} title=${canDraw ? null : "This level is too large for a map"}
    onClick=${() => (location.hash = link({ as: "map" }))}>Map</button>
  <button aria-pressed=${isMatrix} onClick=${() => (location.hash = link({ as: "matrix" }))}>Matrix</button>
</div>`;

/**
 * Shows the level that the state of the page has chosen.
 * @param {{edges: Edge[], marks?: import("./graph.js").Mark[], now: Record<string, string>, empty: string, facts?: Facts, staged?: boolean}} props
 */
export function Levels({ edges, marks, now, empty, facts = {}, staged }) {
  const scope = scopeOf(now);
  /** @type {Graph} */
  const graph = useMemo(() => {
    const isWanted = (/** @type {Edge} */ e) => hasVerdict(e, now.verdict);
    return graphOf(edges.filter(isWanted), marks?.filter((m) => isWanted(m.edge)) ?? [], scope);
  }, [edges, marks, scope.namespace, scope.workload, now.verdict]);

  const level = JSON.stringify([scope, now.verdict, now.filter, now.since, now.hide]);
  const visit = visits.get(level) ?? {};
  visits.set(level, visit);
  const layout = layoutOf(visit, graph, now.as);

  // The count is the key of the drawing, so that each new arrangement is fitted.
  const [arrangements, setArrangements] = useState(0);
  const arrangeAnew = () => {
    visit.layout = arrange(graph, room());
    visit.hasGrown = false;
    setArrangements(arrangements + 1);
  };

  const controls = useRef();
  const isMatrix = !layout && graph.cards.length > 0;
  const picture = { graph, scope, facts, selection: selectionOf(graph, scope, now) };
  const listed = graph.arrows.find((a) => a.id == now.arrow);
  return html`<div class="levels" key=${level}>
    <div class="chart">
      <div class="bar">
        <${Trail} ...${scope} mode=${facts.modes?.[now.namespace]} />
        ${layout && html`<${Zoom} controls=${controls} /><div class="tools">
          <button class=${visit.hasGrown ? "set" : ""} disabled=${!canArrange(graph)} onClick=${arrangeAnew}
            title="Cards keep their places until you arrange them anew">Arrange</button>
        </div>`}
        ${graph.cards.length > 0 && html`<${Forms} isMatrix=${isMatrix} canDraw=${Boolean(visit.layout) || canArrange(graph)} />`}
      </div>
      ${isMatrix ? html`<${Matrix} ...${picture} />` : html`<div class="map">
        ${layout ? html`<${Drawing} key=${arrangements} ...${picture} layout=${layout} controls=${controls} />` : html`<p class="empty">${empty}</p>`}
      </div>`}
      <${Legend} graph=${graph} facts=${facts} staged=${staged} isMatrix=${isMatrix} />
    </div>
    <${Connections} edges=${(listed ?? graph).edges} chosen=${picture.selection.edge} ofArrow=${Boolean(listed)} />
  </div>`;
}
