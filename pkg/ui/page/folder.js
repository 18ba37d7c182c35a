// A folder without an agent: its table, and the same connections as a map.
import { useMemo, useState } from "./lib/hooks.js";
import { count, fullName, html } from "./common.js";
import { blocksOf, edgeOf, endOf, matches } from "./cells.js";
import { edgeName } from "./graph.js";
import { Levels } from "./levels.js";
import { edgeLink } from "./links.js";
import { Menus } from "./menus.js";

/** @typedef {import("./cells.js").Block} Block */

const pageSize = 40; // rows, and columns
const maxEdges = 500_000;

/** @type {Record<string, string>} */
const meanings = { ".": "allowed", R: "some requests allowed", I: "denied at ingress", E: "denied at egress", B: "denied at both" };

const doubt = "uncertain: a made-up pod may lack labels that would reverse the verdict";

/** @param {string} cell */
const symbol = (cell) => cell.replace(".", "✓");

/** @param {string} cell */
const doubtful = (cell) => (/[.R]/.test(cell) ? `${symbol(cell)}?` : "?");

/** @param {{noun: string, first: number, total: number, go: (first: number) => void}} props */
const Pager = ({ noun, first, total, go }) => total > pageSize && html`
  <span class="muted">${noun} ${first + 1}–${Math.min(total, first + pageSize)} of ${total}</span>
  <button aria-label="Previous ${noun}" disabled=${first == 0} onClick=${() => go(first - pageSize)}>‹</button>
  <button aria-label="Next ${noun}" disabled=${first + pageSize >= total} onClick=${() => go(first + pageSize)}>›</button>`;

/** @param {{sections: import("./cells.js").Folder["summary"]}} props */
const Summary = ({ sections }) => html`<div class="overview">${sections.map(({ title, lines }) => html`
  <section><h2>${title}</h2><ul tabindex="0" aria-label=${title}>${lines.map((line) => html`<li>${line}</li>`)}</ul></section>`)}</div>`;

/** @param {{block: Block, now: Record<string, string>}} props */
function Matrix({ block, now }) {
  const [top, setTop] = useState(0);
  const [left, setLeft] = useState(0);
  const columns = block.columns.slice(left, left + pageSize);
  /** @param {import("./cells.js").Row} row */
  const cells = (row) => columns.map((column) => {
    const [cell, e] = [row.cells[column.index], edgeOf(row, column)];
    const uncertain = row.uncertain?.includes(column.index);
    const name = `${edgeName(e)} ${cell.split("/").map((letter) => meanings[letter]).join(" in IPv4; in IPv6 ")}${uncertain ? `; ${doubt}` : ""}`;
    return html`<td>${matches(cell, now.verdict) && html`
      <a class="cell ${e.outcome} ${e.flow == now.flow ? "chosen" : ""}" href=${edgeLink(e)} title=${name} aria-label=${name}>${uncertain ? doubtful(cell) : symbol(cell)}</a>`}</td>`;
  });
  return html`
    <div class="bar">
      <h2>${block.title}</h2>
      <${Pager} noun="rows" first=${top} total=${block.rows.length} go=${setTop} /><${Pager} noun="columns" first=${left} total=${block.columns.length} go=${setLeft} />
    </div>
    <table class="matrix">
      <thead><tr><th>from ↓ to →</th>${columns.map((c) => html`<th scope="col" title=${c.name}><div><span>${fullName(c.end)}</span><small>${c.port}</small></div></th>`)}</tr></thead>
      <tbody>${block.rows.slice(top, top + pageSize).map((row) => html`<tr><th scope="row">${row.name}</th>${cells(row)}</tr>`)}</tbody>
    </table>`;
}

/**
 * Returns nothing if there are too many edges.
 * @type {(blocks: Block[], verdict?: string) => import("./graph.js").Edge[] | undefined}
 */
function edgesOf(blocks, verdict) {
  const edges = [];
  for (const { rows, columns } of blocks) {
    for (const row of rows) {
      for (const column of columns) if (matches(row.cells[column.index], verdict)) edges.push(edgeOf(row, column));
      if (edges.length > maxEdges) return;
    }
  }
  return edges;
}

/** @param {{folder: import("./cells.js").Folder, view: string, now: Record<string, string>}} props */
export function FolderView({ folder: { summary, table, unread }, view, now }) {
  /** @type {Block[]} */
  const blocks = useMemo(() => blocksOf(table, now.namespace, now.verdict), [now.namespace, now.verdict]);
  const edges = useMemo(() => (view == "map" ? edgesOf(blocks, now.verdict) : []), [blocks, view]);
  const empty = edges ? "The folder has no such connection." : "There are too many connections to draw. Choose a namespace or a verdict.";
  const notes = [...(table.rows.some((r) => r.uncertain) ? [`? is ${doubt}`] : []), ...table.notes, ...table.groups.map((g) => `${g.name} stands for ${g.members.join(", ")}`)];
  return html`<main>
    <div class="bar">
      <${Menus} now=${now} namespaces=${table.rows.map((r) => endOf(r.name).namespace)} />
    </div>
    ${unread.length > 0 && html`<details class="notice unread">
      <summary>Parts of the input were not read, or are made up: ${count(unread.length, "note")}</summary><ul>${unread.map((text) => html`<li>${text}</li>`)}</ul>
    </details>`}
    ${view == "map" ? html`<${Levels} edges=${edges ?? []} now=${now} empty=${empty} />` : html`<div class="scroll tables">
      ${!now.namespace && !now.verdict && html`<${Summary} sections=${summary} />`}
      ${blocks.map((block) => html`<${Matrix} key=${block.title + now.verdict} block=${block} now=${now} />`)}
      ${blocks.length == 0 && html`<p class="empty">${empty}</p>`}
      <ul class="muted">${notes.map((note) => html`<li>${note}</li>`)}</ul>
    </div>
    <div class="bar">${Object.entries(meanings).map(([letter, text]) => html`
      <span class="key"><span class="cell ${matches(letter, "denied") ? "denied" : "allowed"}">${symbol(letter)}</span>${text}</span>`)}</div>`}
  </main>`;
}
