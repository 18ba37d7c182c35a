// Draws one level as a map: cards and labels as HTML, and arrows as SVG behind them.
import { useMemo, useState } from "./lib/hooks.js";
import { CardFace, classOf, shortPort } from "./card.js";
import { count, html } from "./common.js";
import { edgeName, isUrgent, outcomes, outcomesOf, worstOf } from "./graph.js";
import { arrowLink, arrowName, scopeLink } from "./links.js";
import { boxAround, cardHeight, cardWidth, near, placeOf } from "./places.js";
import { routesOf } from "./routes.js";
import { Viewport } from "./viewport.js";

/**
 * @typedef {import("./graph.js").Arrow} Arrow
 * @typedef {import("./graph.js").Edge} Edge
 * @typedef {import("./graph.js").Outcome} Outcome
 * @typedef {import("./places.js").Point} Point
 * @typedef {import("./levels.js").Selection} Selection
 * @typedef {{outcome: Outcome, edges: Edge[], text: string}} Part the edges of an arrow that have one outcome
 * @typedef {import("./routes.js").Route & {arrow: Arrow, outcome: Outcome}} Line
 */

const labelHeight = 19;

/** @type {(p: Point) => object} */
const styleAt = (p) => ({ left: `${p.x}px`, top: `${p.y}px` });

/** @type {(arrow: Arrow) => Part[]} the worst first */
const partsOf = (arrow) => outcomes.flatMap((outcome) => {
  const edges = arrow.edges.filter((e) => e.outcome == outcome);
  return edges.length ? { outcome, edges, text: edges.length == 1 ? shortPort(edges[0].port) : `${edges.length}×` } : [];
});

/**
 * Returns the urgent and the wanted labels that find a place clear of the cards and of each other. The first lines choose first.
 * Beside an urgent label, those of the arrow's other outcomes are wanted too.
 * @type {(lines: Line[], cards: Point[], isWanted: (part: Part) => boolean) => {arrow: Arrow, parts: Part[], spot: Point}[]}
 */
function labelsOf(lines, cards, isWanted) {
  const taken = cards.map((p) => ({ ...p, width: cardWidth + 10, height: cardHeight }));
  return lines.flatMap(({ arrow, points }) => {
    const all = partsOf(arrow);
    const urgent = all.filter((p) => isUrgent(p.outcome));
    for (const parts of [urgent.length > 0 ? all : all.filter(isWanted), urgent]) {
      const width = parts.reduce((sum, p) => sum + 14 + 7.7 * p.text.length, 0);
      const isFree = (/** @type {Point} */ p) => !taken.some((box) => near(box, p, (box.width + width) / 2, (box.height + labelHeight) / 2));
      const spot = parts.length > 0 && points.find(isFree);
      if (!spot) continue;

      taken.push({ ...spot, width, height: labelHeight });
      return { arrow, parts, spot };
    }
    return [];
  });
}

/** @param {{arrow: Arrow, part: Part, selection: Selection}} props */
function Port({ arrow, part: { outcome, edges, text }, selection }) {
  const name = edges.length == 1 ? `${edgeName(edges[0])} ${outcome}` : `List ${count(edges.length, "connection")}: ${outcome}`;
  const isChosen = edges.some((e) => e == selection.edge);
  return html`<a class="port ${outcome} ${isChosen ? "chosen" : ""}" aria-label=${name} title=${name} href=${arrowLink(arrow, edges)}>${text}</a>`;
}

/**
 * The keyboard reaches the connections by the list, so the arrows are only for the pointer.
 * The other outcomes of an arrow lie beneath its worst one, and show between its dashes.
 * @param {{lines: Line[], toneOf: (arrow: Arrow) => string}} props the worst lines first; they are drawn on top
 */
const Arrows = ({ lines, toneOf }) => html`<svg width="1" height="1" aria-hidden="true">
  ${outcomes.map((o) => html`
    <marker id=${o} class=${o} markerUnits="userSpaceOnUse" markerWidth="7" markerHeight="7" refX="6.5" refY="3.5" orient="auto"><path d="M0 0L7 3.5L0 7z" /></marker>`)}
  ${[...lines].reverse().map(({ arrow, outcome, path }) => html`
    <a key=${arrow.id} href=${arrowLink(arrow)} tabindex="-1">
      <title>${arrowName(arrow)}</title>
      ${outcomesOf(arrow).slice(1).reverse().map((other) => html`<path class="beneath ${other} ${toneOf(arrow)}" d=${path} />`)}
      <path class="arrow ${outcome} ${toneOf(arrow)}" d=${path} marker-end="url(#${outcome})" />
      <path class="target" d=${path} />
    </a>`)}
</svg>`;

/**
 * @param {import("./levels.js").Picture & {layout: import("./places.js").Layout, controls: {current?: import("./viewport.js").Controls}}} props
 */
export function Drawing({ graph, scope, facts, selection, layout, controls }) {
  /** @type {Line[]} */
  const lines = useMemo(() => {
    const all = routesOf(layout, graph.arrows).map((route, i) => ({ ...route, arrow: graph.arrows[i], outcome: worstOf(graph.arrows[i]) }));
    return all.sort((a, b) => outcomes.indexOf(a.outcome) - outcomes.indexOf(b.outcome));
  }, [graph, layout]);

  /** @type {(cards: string[], arrows: Arrow[]) => Point[]} */
  const pointsOf = (cards, arrows) => [...cards.map((id) => placeOf(layout, id)), ...arrows.flatMap((a) => layout.bends.get(a.id) ?? [])];
  const ids = graph.cards.map((c) => c.id);
  const whole = boxAround(pointsOf(ids, graph.arrows));
  const selected = selection.cards.length > 0 ? boxAround(pointsOf(selection.cards, selection.arrow ? [selection.arrow] : [])) : undefined;

  // The card under the pointer shows its arrows and its peers, and the rest fades.
  const [pointedAt, point] = useState("");
  const pointed = ids.includes(pointedAt) ? pointedAt : "";
  const touched = graph.arrows.filter((a) => a.from == pointed || a.to == pointed);
  const peers = new Set(touched.flatMap((a) => [a.from, a.to]));
  /** @type {(arrow: Arrow) => string} */
  const toneOf = (arrow) => (arrow == selection.arrow || touched.includes(arrow) ? "near" : pointed ? "far" : "");
  /** @type {(id: string) => string} */
  const cardTone = (id) => (id == pointed || selection.cards.includes(id) ? "near" : pointed && !peers.has(id) ? "far" : "");

  const labels = labelsOf(lines, pointsOf(ids, []), (part) => Boolean(scope.workload) || part.edges.some((e) => e == selection.edge));
  return html`<${Viewport} whole=${whole} selection=${selected} controls=${controls}>
    <${Arrows} lines=${lines} toneOf=${toneOf} />
    ${graph.cards.map((c) => html`
      <a key=${c.id} class="node ${classOf(c, scope)} ${cardTone(c.id)}" style=${styleAt(placeOf(layout, c.id))}
        href=${scopeLink(c.scope)} title=${c.title} aria-current=${Boolean(scope.workload) && c.id.startsWith("in ")}
        onMouseMove=${() => point(c.id)} onMouseLeave=${() => point("")} onFocus=${() => point(c.id)} onBlur=${() => point("")}>
        <${CardFace} card=${c} level=${scope} facts=${facts} />
      </a>`)}
    ${labels.map(({ arrow, parts, spot }) => html`<span key=${arrow.id} class="ports ${toneOf(arrow)}" style=${styleAt(spot)}>
      ${parts.map((part) => html`<${Port} arrow=${arrow} part=${part} selection=${selection} />`)}
    </span>`)}
  <//>`;
}
