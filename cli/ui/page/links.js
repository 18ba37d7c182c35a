// The addresses to which the parts of the map lead.
import { count, link } from "./common.js";
import { edgeName, outcomesOf } from "./graph.js";

/** @typedef {import("./graph.js").Edge} Edge */

/** @type {(scope: import("./graph.js").Scope) => string} */
export const scopeLink = ({ namespace, workload }) => link({ namespace, workload, arrow: "", flow: "", edge: "", as: "" });

/** @type {(e: Edge) => string} */
export const edgeLink = (e) => link({ flow: e.flow, edge: edgeName(e) });

/**
 * Leads to the panel of a single connection, or to the list of the arrow that has several.
 * @type {(arrow: import("./graph.js").Arrow, edges?: Edge[]) => string}
 */
export function arrowLink(arrow, edges = arrow.edges) {
  if (edges.length > 1) return link({ arrow: arrow.id, flow: "", edge: "" });
  return link({ arrow: "", flow: edges[0].flow, edge: edgeName(edges[0]) });
}

/** @type {(now: Record<string, string>) => import("./graph.js").Scope} the level that an address has chosen */
export const scopeOf = ({ namespace, workload }) => ({ namespace, workload: namespace && workload });

/** @type {(arrow: import("./graph.js").Arrow) => string} the name of arrowLink */
export function arrowName(arrow) {
  const [first, ...others] = arrow.edges;
  return `${edgeName(first)}${others.length > 0 ? ` and ${count(others.length, "other connection")}:` : ""} ${outcomesOf(arrow).join(", ")}`;
}
