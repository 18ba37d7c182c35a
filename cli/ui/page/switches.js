// The switches that turn routine connections into marks, and fold ports. The address holds them as hide=KIND,KIND or hide=none, and ports=all.
import { count, html, link } from "./common.js";
import { hasVerdict, holds, touches } from "./graph.js";
import { scopeOf } from "./links.js";
import { kinds, markOf, switchOf } from "./marks.js";
import { foldPorts } from "./ports.js";

/**
 * @typedef {import("./graph.js").Edge} Edge
 * @typedef {import("./graph.js").Mark} Mark
 */

/** @type {(now: Record<string, string>) => string[]} */
function markedKinds(now) {
  if (scopeOf(now).workload) return []; // its level has room for all its connections
  return now.hide?.split(",").filter((kind) => kind != "none").map(switchOf) ?? kinds.map((k) => k.kind);
}

/** @type {(e: Edge) => boolean} */
const needsNoAction = (e) => e.outcome == "closed" || (e.outcome == "allowed" && !e.note);

/**
 * Divides the connections of a level into edges and marks. Routine ones that may need action are in kept, and also in edges.
 * A mark needs its card, so on the level of a name server or a scraper, its calls with other namespaces are edges.
 * @type {(all: Edge[], now: Record<string, string>) => {edges: Edge[], marks: Mark[], kept: Edge[]}}
 */
export function applySwitches(all, now) {
  const chosen = markedKinds(now);
  const scope = scopeOf(now);

  const edges = [];
  const marks = [];
  const kept = [];
  for (const edge of all.filter((e) => touches(scope, e))) {
    const mark = chosen.includes(switchOf(edge.kind)) && markOf(edge);
    if (!mark || !holds(scope, mark.on)) {
      edges.push(edge);
    } else if (needsNoAction(edge)) {
      marks.push(mark);
    } else {
      edges.push(edge);
      kept.push(edge);
    }
  }
  return { edges: now.ports == "all" ? edges : foldPorts(edges), marks, kept };
}

/** @param {{title: string, checked: boolean, changes: object, children: unknown}} props changes are those of a click */
const Switch = ({ title, checked, changes, children }) => html`
  <label title=${title}><input type="checkbox" checked=${checked} onChange=${() => (location.hash = link({ ...changes, arrow: "" }))} />${children}</label>`;

/** @param {{now: Record<string, string>, marks: Mark[], kept: Edge[]}} props */
export function Switches({ now, marks, kept }) {
  const chosen = markedKinds(now);
  const toggled = (/** @type {string} */ kind) => (chosen.includes(kind) ? chosen.filter((k) => k != kind) : [...chosen, kind]).join(",") || "none";
  const folds = now.ports != "all";

  const marked = marks.filter((m) => hasVerdict(m.edge, now.verdict)).length;
  const drawn = kept.filter((e) => hasVerdict(e, now.verdict)).length;

  const ofMarks = html`
    <span class="muted">As marks:</span>
    ${kinds.map(({ kind, letter, label, meaning }) => html`
      <${Switch} title="${letter} on a card: it ${meaning}" checked=${chosen.includes(kind)} changes=${{ hide: toggled(kind) }}>
        <i class="letter">${letter}</i>${label}
      <//>`)}`;

  return html`<div class="bar switches">
    ${!scopeOf(now).workload && ofMarks}
    <${Switch} title="Many high ports of one pair become a range" checked=${folds} changes=${{ ports: folds ? "all" : "" }}>Fold ports<//>
    ${marked + drawn > 0 && html`<p class="muted">
      ${count(marked, "connection")} marked${drawn > 0 && `; ${drawn} may need action`}
    </p>`}
  </div>`;
}
