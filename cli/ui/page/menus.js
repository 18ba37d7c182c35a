// The menus for namespace, verdict and time.
import { html, link } from "./common.js";
import { alphabetical, nodes, outside } from "./graph.js";

/** @param {{label: string, value?: string, options: string[][], changes: (value: string) => object}} props */
function Menu({ label, value = "", options, changes }) {
  const all = options.some(([v]) => v == value) ? options : [...options, [value, value]]; // an address may hold any value
  /** @param {{target: HTMLSelectElement}} event */
  const onChange = ({ target }) => (location.hash = link({ ...changes(target.value), arrow: "" }));
  return html`<select aria-label=${label} class=${value ? "set" : ""} value=${value} onChange=${onChange}>
    ${all.map(([v, text]) => html`<option key=${v} value=${v}>${text}</option>`)}
  </select>`;
}

const verdicts = [["", "All verdicts"], ["allowed", "Allowed"], ["denied", "Denied"]];
const times = [["", "Whole history"], ["1m", "Last minute"], ["5m", "Last 5 minutes"], ["15m", "Last 15 minutes"], ["1h", "Last hour"],
  ["24h", "Last 24 hours"], ["168h", "Last 7 days"], ["720h", "Last 30 days"]];

/** @param {{now: Record<string, string>, namespaces: string[], live?: boolean}} props */
export function Menus({ now, namespaces, live }) {
  const names = [...new Set(namespaces)].filter(Boolean).sort(alphabetical).concat(nodes, outside);
  return [
    Menu({ label: "Namespace", value: now.namespace, options: [["", "All namespaces"], ...names.map((n) => [n, n])], changes: (namespace) => ({ namespace, workload: "", as: "" }) }),
    Menu({ label: "Verdict", value: now.verdict, options: live ? [...verdicts, ["audit", "Audit"]] : verdicts, changes: (verdict) => ({ verdict }) }),
    live && Menu({ label: "Time", value: now.since, options: times, changes: (since) => ({ since }) }),
  ];
}
