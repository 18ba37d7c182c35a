// What the files of weir ui --live -f would do to the recorded connections.
import { count, html, link } from "./common.js";
import { edgeName, hasVerdict } from "./graph.js";

/**
 * @typedef {import("./graph.js").Edge} Edge
 * @typedef {"cut" | "reset" | "unjudged"} Effect
 * @typedef {object} Unapplied
 * @property {string} path
 * @property {string} [problem] why nothing was judged; the fields after edges are missing then
 * @property {Edge[]} edges those with an effect
 * @property {Record<string, Effect>} effects by the flow of an edge
 * @property {Partial<Record<Effect, number>>} totals without regard to the filter
 * @property {number} judged
 * @property {string} omittedFlows
 * @property {string} readAt
 * @property {string[] | null} warnings
 */

/** @type {(recorded: Edge[], unapplied?: Unapplied | null) => Edge[]} */
export function withEffects(recorded, unapplied) {
  if (!unapplied?.edges.length) return recorded;

  // Of several edges with one name, the files change the one that passes.
  const edges = [...recorded].sort((a, b) => Number(hasVerdict(a, "allowed")) - Number(hasVerdict(b, "allowed")));
  const places = new Map(edges.map((e, i) => [edgeName(e), i]));
  for (const changed of unapplied.edges) {
    const effect = unapplied.effects[changed.flow];
    const place = places.get(edgeName(changed)) ?? edges.length;
    /** @type {Edge} */
    const edge = edges[place] ?? { ...changed, outcome: "allowed" };
    if (effect != "reset") edges[place] = { ...edge, flow: changed.flow, outcome: effect, recorded: edge.outcome };
    else if (edge.outcome == "allowed") edges[place] = { ...edge, flow: changed.flow, note: "would be reset" };
  }
  return edges;
}

/** @param {{verdict: string, text: string}} props */
const AllOf = ({ verdict, text }) => html`
  <a class=${verdict} href=${link({ verdict, namespace: "", workload: "", filter: "", arrow: "" })}>${text}</a>`;

/** @param {{data?: Unapplied | null, error?: string}} props */
export function UnappliedSummary({ data, error }) {
  if (!data) return null;
  const problem = data.problem ?? error;
  if (problem) return html`<pre class="unapplied problem" role="alert">${`${data.path} was not judged. Reload the page to try again.\n${problem}`}</pre>`;

  const { cut = 0, reset = 0, unjudged = 0 } = data.totals;
  const warnings = data.warnings ?? [];
  const harmless = data.judged > 0 ? "would cut no recorded connection that could be judged" : "was not tested, because no recorded connection could be judged";
  return html`<div class="unapplied">
    <p>
      <b>${data.path}</b>${" "}
      ${cut > 0 ? html`would cut <${AllOf} verdict="cut" text=${count(cut, "connection")} /> under enforcement` : harmless}.
      ${reset > 0 && ` ${count(reset, "connection")} would be reset once.`}
      ${unjudged > 0 && html` <${AllOf} verdict="unjudged" text=${count(unjudged, "connection")} /> cannot be judged.`}
      ${Number(data.omittedFlows) > 0 && " The map has no room for all of them; type a filter."}
      <span class="muted">${` Read at ${new Date(data.readAt).toLocaleTimeString("en-GB")}; reload the page to read the files and the cluster again.`}</span>
    </p>
    ${warnings.length > 0 && html`<details><summary>${count(warnings.length, "warning")}</summary><ul>${warnings.map((text) => html`<li>${text}</li>`)}</ul></details>`}
  </div>`;
}
