// The places of cards. A card keeps its place, so new flows move nothing.

/**
 * @typedef {import("./graph.js").Arrow} Arrow
 * @typedef {import("./graph.js").Graph} Graph
 * @typedef {{x: number, y: number}} Point
 * @typedef {{width: number, height: number}} Size
 * @typedef {Point & Size} Box its point is the upper left corner
 * @typedef {object} Layout
 * @property {Map<string, Point>} places the middles of cards
 * @property {Map<string, Point[]>} bends where each arrow passes the columns between its ends
 */

export const cardWidth = 140;
export const cardHeight = 46;
export const rowGap = 24; // has room for tags and loops

const row = cardHeight + rowGap;
const newColumn = cardWidth + 70; // its distance from the last one
const step = 8; // of the search for a free place

/** @type {(a: Point, b: Point, marginX: number, marginY: number) => boolean} */
export const near = (a, b, marginX, marginY) => Math.abs(a.x - b.x) < marginX && Math.abs(a.y - b.y) < marginY;

/** @type {(layout: Layout, id: string) => Point} */
export const placeOf = (layout, id) => /** @type {Point} */ (layout.places.get(id));

/** @type {(layout: Layout) => Point[]} */
export const pointsOf = ({ places, bends }) => [...places.values(), ...[...bends.values()].flat()];

/** @type {(layout: Layout) => number[]} their middles, from the left */
export const columnsOf = ({ places }) => [...new Set([...places.values()].map((p) => p.x))].sort((a, b) => a - b);

/** @type {(points: Point[]) => Box} the box around cards at these points, with their tags */
export function boxAround(points) {
  if (points.length == 0) return { x: 0, y: 0, width: 0, height: 0 };

  const xs = points.map((p) => p.x);
  const ys = points.map((p) => p.y);
  const x = Math.min(...xs);
  const y = Math.min(...ys);
  return { x: x - cardWidth / 2, y: y - row / 2, width: Math.max(...xs) - x + cardWidth, height: Math.max(...ys) - y + row };
}

/** @type {(wanted: Point, isTaken: (p: Point) => boolean) => Point} the nearest free point above or below */
function nearestFree({ x, y }, isTaken) {
  for (let distance = 0; ; distance += step) {
    const free = [{ x, y: y + distance }, { x, y: y - distance }].find((p) => !isTaken(p));
    if (free) return free;
  }
}

/** @type {(layout: Layout, arrows: Arrow[], id: string) => Point | undefined} the place before its servers, or behind its clients */
function besideNeighbours(layout, arrows, id) {
  const servers = arrows.flatMap((a) => (a.from == id && layout.places.get(a.to)) || []);
  const clients = arrows.flatMap((a) => (a.to == id && layout.places.get(a.from)) || []);
  const all = [...servers, ...clients];
  if (all.length == 0) return;

  const direction = servers.length > 0 ? -1 : 1;
  const outermost = servers.length > 0 ? Math.min(...servers.map((p) => p.x)) : Math.max(...clients.map((p) => p.x));
  const columns = columnsOf(layout);
  const x = columns[columns.indexOf(outermost) + direction] ?? outermost + direction * newColumn;
  return { x, y: all.reduce((sum, p) => sum + p.y, 0) / all.length };
}

/** @type {(layout: Layout, graph: Graph) => void} */
function placeNewCards(layout, { cards, arrows }) {
  const box = boxAround(pointsOf(layout));
  const added = cards.filter((c) => !layout.places.has(c.id));
  const bends = [...layout.bends.values()].flat();

  /** @type {(p: Point) => boolean} */
  const isTaken = (p) => [...layout.places.values()].some((q) => near(p, q, cardWidth, row)) || bends.some((q) => near(p, q, cardWidth, row / 2));

  // Cards without a neighbour fill rows below the others.
  const columns = columnsOf(layout);
  while (columns.length < Math.sqrt(added.length / 2)) columns.push((columns.at(-1) ?? 0) + newColumn);
  let loose = 0;
  /** @type {(i: number) => Point} */
  const below = (i) => ({ x: columns[i % columns.length], y: box.y + box.height + row / 2 + Math.floor(i / columns.length) * row });
  for (const { id } of added) {
    const wanted = besideNeighbours(layout, arrows, id) ?? below(loose++);
    layout.places.set(id, nearestFree(wanted, isTaken));
  }
}

/** @type {(layout: Layout, arrow: Arrow) => Point[]} a way between the cards of each column that the arrow passes */
function bendsAroundCards(layout, arrow) {
  const from = placeOf(layout, arrow.from);
  const to = placeOf(layout, arrow.to);
  const cards = [...layout.places.values()];
  const passed = columnsOf(layout).filter((x) => (x - from.x) * (x - to.x) < 0);
  if (to.x < from.x) passed.reverse();

  return passed.map((x) => {
    const straight = { x, y: from.y + ((x - from.x) / (to.x - from.x)) * (to.y - from.y) };
    return nearestFree(straight, (p) => cards.some((card) => near(card, p, cardWidth, cardHeight / 2 + step / 2)));
  });
}

/**
 * Adds the cards and arrows that a layout lacks, and reports whether there were any.
 * Only then does it free the places of those that have left, such as ended Jobs.
 * @type {(layout: Layout, graph: Graph) => boolean}
 */
export function extend(layout, graph) {
  const { places, bends } = layout;
  if (graph.cards.every((c) => places.has(c.id)) && graph.arrows.every((a) => bends.has(a.id))) return false;

  const present = new Set([...graph.cards, ...graph.arrows].map((part) => part.id));
  for (const parts of [places, bends]) {
    for (const id of parts.keys()) if (!present.has(id)) parts.delete(id);
  }

  placeNewCards(layout, graph);
  for (const arrow of graph.arrows) {
    if (!bends.has(arrow.id)) bends.set(arrow.id, bendsAroundCards(layout, arrow));
  }
  return true;
}
