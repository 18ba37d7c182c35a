// A folder without an agent: its table, and the same connections as a map.
import { useLayoutEffect, useMemo } from "./lib/hooks.js";
import { call, count, fullName, html, link, sleep } from "./common.js";
import { blocksOf, edgesOf, endOf, linesOf, matcherOf, matches, meanings, outcomeOf } from "./cells.js";
import { edgeName } from "./graph.js";
import { Levels } from "./levels.js";
import { edgeLink } from "./links.js";
import { Menus } from "./menus.js";
import { Verdict } from "./verdict.js";

/**
 * @typedef {import("./cells.js").Block} Block
 * @typedef {import("./cells.js").Column} Column
 * @typedef {import("./cells.js").Folder} Folder
 * @typedef {import("./cells.js").Row} Row
 */

const pageSize = 40; // rows, and columns
const maxEdges = 500_000;
const watchEvery = 1000; // ms

const doubt = "uncertain: a made-up pod may lack labels that would reverse the verdict";

/** @param {string} letter */
const symbol = (letter) => letter.replace(".", "✓");

/** @param {string} letter */
const doubtful = (letter) => (outcomeOf(letter) == "allowed" ? `${symbol(letter)}?` : "?");

/** @type {(flow?: string) => string[]} the row and the column that an address has selected */
const chosenNames = (flow = "") => flow.split(">").slice(0, 2);

/** @type {() => Promise<Folder | {error: string} | null>} null if the page shows flows */
export const readFolder = () => call("table").then((r) => r.json(), (e) => ({ error: e.message }));

/**
 * Reads the folder again whenever its files have changed, so that the page is never older than a panel.
 * @type {(stamp: string | undefined, show: (folder: Folder | {error: string} | null) => void) => Promise<void>}
 */
export async function watchFolder(stamp, show) {
  for (;;) {
    await sleep(watchEvery);
    if (document.hidden) continue;

    const present = await call("stamp").then((r) => r.text(), () => stamp);
    if (present != stamp) show(await readFolder());
    stamp = present;
  }
}

/**
 * Returns where the shown page of some rows or columns begins: that which the address names, or else that of the selection.
 * @type {(lines: {name: string}[], named?: string, chosen?: string) => number}
 */
function firstShown(lines, named, chosen) {
  const place = [named, chosen].map((name) => lines.findIndex((l) => l.name == name)).find((i) => i >= 0) ?? 0;
  return place - (place % pageSize);
}

/** @param {{noun: string, of: string, first: number, lines: {name: string}[]}} props `of` is its key in the address */
function Pager({ noun, of, first, lines }) {
  const go = (/** @type {number} */ to) => (location.hash = link({ [of]: lines[to].name }));
  return lines.length > pageSize && html`
    <span class="muted">${noun} ${first + 1}–${Math.min(lines.length, first + pageSize)} of ${lines.length}</span>
    <button aria-label="Previous ${noun}" disabled=${first == 0} onClick=${() => go(first - pageSize)}>‹</button>
    <button aria-label="Next ${noun}" disabled=${first + pageSize >= lines.length} onClick=${() => go(first + pageSize)}>›</button>`;
}

/** @param {{sections: import("./cells.js").Folder["summary"]}} props */
const Summary = ({ sections }) => html`<div class="overview">${sections.map(({ title, lines }) => html`
  <section><h2>${title}</h2><ul tabindex="0" aria-label=${title}>${lines.map((line) => html`<li>${line}</li>`)}</ul></section>`)}</div>`;

/** @param {{row: Row, column: Column, isChosen: boolean}} props */
function Cell({ row, column, isChosen }) {
  const edges = edgesOf(row, column);
  const uncertain = row.uncertain?.includes(column.index);
  const text = (/** @type {string} */ letter) => (uncertain ? doubtful(letter) : symbol(letter));
  const verdicts = edges.map((e) => (e.family ? `${meanings[e.letter]} in ${e.family}` : meanings[e.letter]));
  const name = `${edgeName(edges[0])} ${verdicts.join("; ")}${uncertain ? `; ${doubt}` : ""}`;

  const isSplit = edges.length > 1;
  const opened = edges.find((e) => e.outcome == "denied") ?? edges[0];
  return html`<a class="cell ${isSplit ? "split" : opened.outcome} ${isChosen ? "chosen" : ""}" href=${edgeLink(opened)} title=${name} aria-label=${name}>
    ${isSplit ? edges.map((e) => html`<span class="cell ${e.outcome}">${text(e.letter)}</span>`) : text(opened.letter)}
  </a>`;
}

/** @param {{block: Block, number: number, now: Record<string, string>}} props */
function Matrix({ block, number, now }) {
  const [chosenRow, chosenColumn] = chosenNames(now.flow);
  const top = firstShown(block.rows, now[`rows${number}`], chosenRow);
  const left = firstShown(block.columns, now[`columns${number}`], chosenColumn);
  const columns = block.columns.slice(left, left + pageSize);

  /** @param {Row} row */
  const cells = (row) => columns.map((column) => html`<td>${matches(row.cells[column.index], now.verdict) && html`
    <${Cell} row=${row} column=${column} isChosen=${row.name == chosenRow && column.name == chosenColumn} />`}</td>`);
  return html`
    <div class="bar">
      <h2>${block.title}</h2>
      <${Pager} noun="rows" of="rows${number}" first=${top} lines=${block.rows} />
      <${Pager} noun="columns" of="columns${number}" first=${left} lines=${block.columns} />
    </div>
    <table class="matrix">
      <thead><tr><th>from ↓ to →</th>${columns.map((c) => html`
        <th scope="col" title=${c.end.members?.join(", ") ?? c.name}><div><span>${fullName(c.end)}</span><small>${c.port} ${c.portName}</small></div></th>`)}</tr></thead>
      <tbody>${block.rows.slice(top, top + pageSize).map((row) => html`
        <tr><th scope="row" title=${row.end.members?.join(", ")}>${row.name}</th>${cells(row)}</tr>`)}</tbody>
    </table>`;
}

/**
 * Returns nothing if there are too many edges.
 * @type {(blocks: Block[], verdict?: string) => import("./graph.js").Edge[] | undefined}
 */
function allEdges(blocks, verdict) {
  const edges = [];
  for (const { rows, columns } of blocks) {
    const matching = matcherOf(columns, verdict);
    for (const row of rows) {
      for (const column of matching(row)) edges.push(...edgesOf(row, column));
      if (edges.length > maxEdges) return;
    }
  }
  return edges;
}

/**
 * The panel of a cell explains one connection, and begins with what else the cell holds.
 * @param {{folder: Folder, flow: string}} props
 */
export function CellPanel({ folder, flow }) {
  const [from, to] = chosenNames(flow);
  const { rows, columns } = useMemo(() => linesOf(folder), [folder]);
  const row = rows.find((/** @type {Row} */ r) => r.name == from);
  const column = columns.find((/** @type {Column} */ c) => c.name == to);
  const key = `${flow} ${folder.stamp}`;
  if (!row || !column || !row.cells[column.index]) return html`<${Verdict} key=${key} uuid=${flow} />`;

  const edges = edgesOf(row, column);
  const groups = new Map([row.end, column.end].filter((end) => end.members).map((end) => [fullName(end), end.members]));
  return html`<${Verdict} key=${key} uuid=${flow} title=${edgeName(edges[0])}>
    ${edges.length > 1 && html`<p class="families">${edges.map((e) => html`
      <a class="badge ${e.outcome}" href=${edgeLink(e)} aria-current=${e.flow == flow}>${e.family}: ${meanings[e.letter]}</a>${" "}`)}</p>`}
    ${[...groups].map(([name, members]) => html`<p class="members muted">${name} stands for ${members.join(", ")}</p>`)}
  <//>`;
}

/** @param {{folder: Folder, view: string, now: Record<string, string>}} props */
export function FolderView({ folder, view, now }) {
  const { summary, table, leftOut, unread } = folder;
  /** @type {Block[]} */
  const blocks = useMemo(() => blocksOf(folder, now.namespace, now.verdict), [folder, now.namespace, now.verdict]);
  const edges = useMemo(() => (view == "map" ? allEdges(blocks, now.verdict) : []), [blocks, view]);
  useLayoutEffect(() => {
    document.querySelector(".matrix .chosen")?.scrollIntoView({ block: "nearest", inline: "nearest" });
  }, [now.flow, view]);

  const none = leftOut ? "No such connection is shown." : "The folder has no such connection.";
  const empty = edges ? none : "There are too many connections to draw. Choose a namespace or a verdict.";
  const notes = [...(table.rows.some((r) => r.uncertain) ? [`? is ${doubt}`] : []), ...table.notes, ...table.groups.map((g) => `${g.name} stands for ${g.members.join(", ")}`)];
  return html`<main>
    <div class="bar">
      <${Menus} now=${now} namespaces=${table.rows.map((r) => endOf(r.name).namespace)} />
    </div>
    ${leftOut && html`<p class="notice">${leftOut}</p>`}
    ${unread.length > 0 && html`<details class="notice unread">
      <summary>Parts of the input were not read, or are made up: ${count(unread.length, "note")}</summary><ul>${unread.map((text) => html`<li>${text}</li>`)}</ul>
    </details>`}
    ${view == "map" ? html`<${Levels} edges=${edges ?? []} now=${now} empty=${empty} />` : html`<div class="scroll tables">
      ${!now.namespace && !now.verdict && html`<${Summary} sections=${summary} />`}
      ${blocks.map((block, i) => html`<${Matrix} key=${block.title} number=${i + 1} block=${block} now=${now} />`)}
      ${blocks.length == 0 && html`<p class="empty">${empty}</p>`}
      <ul class="muted">${notes.map((note) => html`<li>${note}</li>`)}</ul>
    </div>
    <div class="bar">${Object.entries(meanings).map(([letter, text]) => html`
      <span class="key"><span class="cell ${outcomeOf(letter)}">${symbol(letter)}</span>${text}</span>`)}
      <span class="key"><span class="cell split"><span class="cell allowed">✓</span><span class="cell denied">I</span></span>IPv4 and IPv6 differ</span>
    </div>`}
  </main>`;
}
