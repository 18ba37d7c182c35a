// Draws one level as a matrix: a row for each client, a column for each server, and a cell for each arrow.
import { useLayoutEffect } from "./lib/hooks.js";
import { Alarms, classOf, hostClients, isForeign, openOf, Tags } from "./card.js";
import { html } from "./common.js";
import { isUrgent, outcomesOf, worstOf } from "./graph.js";
import { arrowLink, arrowName, scopeLink } from "./links.js";
import { Letters } from "./marks.js";
import { SettledTag } from "./settled.js";

/**
 * @typedef {import("./graph.js").Arrow} Arrow
 * @typedef {import("./graph.js").Card} Card
 * @typedef {import("./graph.js").Outcome} Outcome
 */

const maxCells = 5000;
const maxSpan = 1000; // browsers cut a larger colspan

/** @type {Record<Outcome, string>} */
export const symbols = { cut: "✂", denied: "✕", unjudged: "?", unknown: "?", audit: "!", allowed: "●", closed: "○" };

/** @param {{card: Card, level: import("./graph.js").Scope, facts: import("./card.js").Facts}} props */
function Heading({ card, level, facts }) {
  const { namespace, workload } = card.scope;
  const name = workload && namespace != level.namespace ? `${namespace}/${workload}` : card.title;
  const clients = hostClients(card, facts);
  return html`<a class=${classOf(card, level)} href=${scopeLink(card.scope)} title=${card.standsFor?.join(", ") ?? card.title}>${name}${clients && ` or ${clients}`}</a>`;
}

/** @param {{length: number}} props a run of empty cells */
function Gap({ length }) {
  const spans = Array.from({ length: Math.ceil(length / maxSpan) }, (_, i) => Math.min(maxSpan, length - i * maxSpan));
  return spans.map((span) => html`<td colspan=${span} />`);
}

/** @param {{arrows: Arrow[], columns: Map<string, number>, chosen?: Arrow}} props the arrows of one client */
function Cells({ arrows, columns, chosen }) {
  const cells = arrows.map((arrow) => ({ arrow, column: columns.get(arrow.to) ?? 0 })).sort((a, b) => a.column - b.column);
  const after = (/** @type {number} */ i) => (cells[i]?.column ?? -1) + 1;

  return html`
    ${cells.map(({ arrow, column }, i) => html`
      <${Gap} length=${column - after(i - 1)} />
      <td><a class="cell ${worstOf(arrow)} ${arrow == chosen ? "chosen" : ""}" href=${arrowLink(arrow)}
        title=${arrowName(arrow)} aria-label=${arrowName(arrow)}>${outcomesOf(arrow).map((o) => html`<span class=${o}>${symbols[o]}</span>`)}</a></td>`)}
    <${Gap} length=${columns.size - after(cells.length - 1)} />`;
}

/** @param {import("./levels.js").Picture} props */
export function Matrix({ graph, scope, facts, selection }) {
  useLayoutEffect(() => {
    document.querySelector(".calls .chosen")?.scrollIntoView({ block: "nearest", inline: "nearest" });
  }, [selection.arrow?.id, selection.edge?.flow]);

  // If not all arrows have room, those that need action come first.
  const needsAction = (/** @type {Arrow} */ a) => isUrgent(worstOf(a));
  const shown = [...graph.arrows.filter((a) => needsAction(a)), ...graph.arrows.filter((a) => !needsAction(a))].slice(0, maxCells);

  /** @type {Map<string, Arrow[]>} */
  const byClient = new Map(graph.cards.map((c) => [c.id, []]));
  for (const arrow of shown) byClient.get(arrow.from)?.push(arrow);

  const called = new Set(shown.map((a) => a.to));
  const servers = graph.cards.filter((c) => called.has(c.id));
  const columns = new Map(servers.map((c, i) => [c.id, i]));

  // A card that calls nobody has a row if its column cannot say all about it.
  const isRemarkable = (/** @type {Card} */ c) => !isForeign(c, scope) && c.letters.size + c.cut + c.denied + c.audit + openOf(c, facts).length > 0;
  const rows = [...graph.cards.filter((c) => c.isClient), ...graph.cards.filter((c) => !c.isClient && (!called.has(c.id) || isRemarkable(c)))];

  const heading = (/** @type {Card} */ card) => html`<${Heading} card=${card} level=${scope} facts=${facts} />`;
  return html`<div class="scroll">
    ${shown.length < graph.arrows.length && html`<p class="notice">Only ${maxCells.toLocaleString("en")} pairs are shown. Choose a namespace or a verdict.</p>`}
    <table class="calls" aria-label="Matrix">
      <thead><tr>
        <td class="muted">client ↓ server →</td>${servers.map((c) => html`<th key=${c.id} scope="col">${heading(c)}</th>`)}<td />
      </tr></thead>
      <tbody>${rows.map((c) => html`<tr key=${c.id}>
        <th scope="row">${heading(c)}</th>
        <${Cells} arrows=${byClient.get(c.id)} columns=${columns} chosen=${selection.arrow} />
        <td class="about"><div>
          <${Alarms} card=${c} /><${Tags} card=${c} facts=${facts} /><${Letters} letters=${c.letters} />
          <${SettledTag} results=${facts.settled} scope=${c.scope} />
        </div></td>
      </tr>`)}</tbody>
    </table>
  </div>`;
}
