// Which workloads are settled: policies from the first two thirds of the record allow all that they did in the last.
import { html } from "./common.js";
import { sentence } from "./coverage.js";

/**
 * @typedef {{namespace: string, name: string, status: "settled" | "still changing" | "not judged", reason?: string}} Result name is namespace/name
 * @typedef {{workloads: Result[] | null, lines: string[] | null}} Settled
 * @typedef {Map<string, Result[]>} Results by namespace, and by namespace/name
 */

/** @type {(settled?: Settled) => Results} */
export function resultsOf(settled) {
  /** @type {Results} */
  const results = new Map();
  for (const result of settled?.workloads ?? []) {
    for (const key of [result.namespace, result.name]) {
      const list = results.get(key) ?? [];
      list.push(result);
      results.set(key, list);
    }
  }
  return results;
}

/** @param {{results?: Results, scope: import("./graph.js").Scope}} props the scope of a card */
export function SettledTag({ results, scope: { namespace = "", workload } }) {
  const all = results?.get(workload ? `${namespace}/${workload}` : namespace) ?? [];
  const changing = all.filter((r) => r.status == "still changing");
  if (changing.length > 0) {
    const title = changing.slice(0, 10).map((r) => `${r.name}: ${r.reason}`).join("\n");
    return html`<span class="settled-tag changing" title=${title}>${workload ? "still changing" : `${changing.length} changing`}</span>`;
  }

  const settled = all.filter((r) => r.status == "settled").length;
  if (settled == 0) return null;
  return html`<span class="settled-tag">${settled == all.length ? "settled" : `${settled}/${all.length} settled`}</span>`;
}

/** @param {{data?: Settled, error?: string}} props */
export function SettledSummary({ data, error }) {
  if (error) return html`<p class="settled-summary muted">It is not known which workloads are settled by now: ${error}</p>`;

  const [headline, ...details] = (data?.lines ?? []).map(sentence);
  if (details.length == 0) return headline && html`<p class="settled-summary muted">${headline}</p>`;
  return html`<details class="settled-summary muted"><summary>${headline}</summary>${details.map((line) => html`<div>${line}</div>`)}</details>`;
}
