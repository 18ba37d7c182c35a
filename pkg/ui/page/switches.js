// The switches that hide routine connections and fold ports. The address holds them as hide=KIND,KIND or hide=none, and ports=all.
import { count, html, link } from "./common.js";
import { hasVerdict, touches } from "./graph.js";
import { foldPorts } from "./ports.js";

/** @typedef {import("./graph.js").Edge} Edge */

/** As in routine.go. */
const kinds = [
  { kind: "probes", label: "Hide probes", title: "Calls from a pod's own node that use no Service" },
  { kind: "scrapes", label: "Hide scrapes", title: "Calls of a pod that calls many workloads without their Services" },
  { kind: "dns", label: "Hide DNS", title: "Connections to port 53" },
];

/** @type {(now: Record<string, string>) => string[]} */
const hiddenKinds = (now) => (now.hide ?? "probes,scrapes").split(",").filter((kind) => kind != "none");

/**
 * Only a connection that needs no action is hidden. The others of its kind are in kept, and also in edges.
 * @type {(all: Edge[], now: Record<string, string>) => {edges: Edge[], hidden: Edge[], kept: Edge[]}}
 */
export function applySwitches(all, now) {
  const chosen = hiddenKinds(now);
  const isChosen = (/** @type {Edge} */ e) => chosen.includes(e.kind ?? "");
  const isHidden = (/** @type {Edge} */ e) => isChosen(e) && (e.outcome == "closed" || (e.outcome == "allowed" && !e.note));

  const shown = all.filter((e) => !isHidden(e));
  return { edges: now.ports == "all" ? shown : foldPorts(shown), hidden: all.filter(isHidden), kept: shown.filter(isChosen) };
}

/** @param {{label: string, title: string, checked: boolean, changes: object}} props changes are those of a click */
const Switch = ({ label, title, checked, changes }) => html`
  <label title=${title}><input type="checkbox" checked=${checked} onChange=${() => (location.hash = link({ ...changes, arrow: "" }))} />${label}</label>`;

/** @param {{now: Record<string, string>, hidden: Edge[], kept: Edge[]}} props */
export function Switches({ now, hidden, kept }) {
  const chosen = hiddenKinds(now);
  const toggled = (/** @type {string} */ kind) => (chosen.includes(kind) ? chosen.filter((k) => k != kind) : [...chosen, kind]).join(",") || "none";
  const folds = now.ports != "all";

  const scope = { namespace: now.namespace, workload: now.namespace && now.workload };
  const onLevel = (/** @type {Edge[]} */ edges) => edges.filter((e) => touches(scope, e) && hasVerdict(e, now.verdict)).length;
  const [hiddenHere, keptHere] = [onLevel(hidden), onLevel(kept)];

  return html`<div class="bar switches">
    ${kinds.map(({ kind, label, title }) => html`<${Switch} label=${label} title=${title} checked=${chosen.includes(kind)} changes=${{ hide: toggled(kind) }} />`)}
    <${Switch} label="Fold ports" title="Many high ports of one pair become a range" checked=${folds} changes=${{ ports: folds ? "all" : "" }} />
    ${chosen.length > 0 && html`<p class="muted">
      ${count(hiddenHere, "connection")} hidden${keptHere > 0 && `; ${keptHere} more shown, because they may need action`}
    </p>`}
  </div>`;
}
