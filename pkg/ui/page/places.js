// Places cards on a grid that grows downwards. A card keeps its place, so new flows move nothing.

/**
 * @typedef {import("./graph.js").Graph} Graph
 * @typedef {{x: number, y: number}} Point
 * @typedef {Map<string, Point>} Places the middles of cards, by id
 * @typedef {(graph: Graph, places: Places, width: number) => void} Placer
 */

export const cardWidth = 148;
export const cardHeight = 52;
const left = cardWidth / 2 + 20;
const top = cardHeight / 2 + 44;

/**
 * A crowded level is sorted by name, and shows only the arrows of the card under the pointer.
 * @param {Graph} graph
 */
export const isCrowded = ({ cards, arrows }) => cards.length > 28 || arrows.filter((a) => !a.routine).length > 60;

/** @type {(a: Point, b: Point, marginX: number, marginY: number) => boolean} */
export const near = (a, b, marginX, marginY) => Math.abs(a.x - b.x) < marginX && Math.abs(a.y - b.y) < marginY;

/**
 * Returns the first n free places of a grid. Every other column is lower by shift.
 * @type {(places: Places, n: number, grid: {width: number, column: number, row: number, shift: number}) => Point[]}
 */
function freePlaces(places, n, { width, column, row, shift }) {
  const columns = 1 + Math.floor((width - 2 * left) / column);
  const taken = [...places.values()];
  const free = [];
  for (let i = 0; free.length < n; i++) {
    const c = i % columns;
    const p = { x: Math.round(left + (c * (width - 2 * left)) / (columns - 1)), y: top + Math.floor(i / columns) * row + (c % 2) * shift };
    if (!taken.some((t) => near(t, p, cardWidth + 10, cardHeight + 10))) free.push(p);
  }
  return free;
}

/** @type {(a: Point, b: Point, p: Point) => number} */
const side = (a, b, p) => (b.x - a.x) * (p.y - a.y) - (b.y - a.y) * (p.x - a.x);

/**
 * Reports whether the line from a to b touches the card at p.
 * @type {(a: Point, b: Point, p: Point) => boolean}
 */
function touches(a, b, p) {
  if (p == a || p == b || (p.x - a.x) * (p.x - b.x) > 0 || (p.y - a.y) * (p.y - b.y) > 0) return false;
  return Math.abs(side(a, b, p)) < Math.abs(b.x - a.x) * (cardHeight / 2 + 24) + Math.abs(b.y - a.y) * (cardWidth / 2 + 10);
}

/**
 * Rates a drawing: arrows should be short but have room for a label, point right, and avoid cards and each other.
 * @type {(links: number[][], at: Point[], middle: Point) => number}
 */
function cost(links, at, middle) {
  const length = Math.max(280, Math.min(520, 60 + (130 * links.length) / at.length));
  let sum = 0;
  for (const p of at) sum += (Math.abs(p.x - middle.x) + 2 * Math.abs(p.y - middle.y)) / 20;
  links.forEach((link, i) => {
    const a = at[link[0]], b = at[link[1]];
    sum += Math.abs(Math.sqrt((a.x - b.x) ** 2 + (a.y - b.y) ** 2) - length) + (b.x < a.x ? 140 : b.x == a.x ? 70 : 0);
    for (const p of at) if (touches(a, b, p)) sum += 900;
    for (let k = 0; k < i; k++) {
      const c = at[links[k][0]], d = at[links[k][1]];
      if (side(a, b, c) * side(a, b, d) < 0 && side(c, d, a) * side(c, d, b) < 0) sum += 80_000 / length;
    }
  });
  return sum;
}

/**
 * Swaps new cards among the free places, and tolerates ever less loss. The result is the same for the same graph.
 * @type {Placer}
 */
function byArrows({ cards, arrows }, places, width) {
  const ids = cards.map((c) => c.id).sort((a, b) => Number(places.has(a)) - Number(places.has(b)));
  const pinned = ids.flatMap((id) => places.get(id) ?? []);
  const added = ids.length - pinned.length;
  const free = freePlaces(places, Math.max(added + 6, (ids.length > 7 ? 20 : 16) - places.size), { width, column: 225, row: 112, shift: 56 });
  const links = arrows.filter((a) => a.from != a.to && !a.routine).map((a) => [ids.indexOf(a.from), ids.indexOf(a.to)]);
  const rate = () => cost(links, free.slice(0, added).concat(pinned), { x: width / 2, y: 240 });
  let seed = 1;
  /** @param {number} n */
  const random = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const steps = 500 * added;
  for (let step = steps, now = rate(); step > 0; step--) {
    const i = random(added), k = random(free.length);
    [free[i], free[k]] = [free[k], free[i]];
    const next = rate();
    if (next < now + 800 * (step / steps) ** 2) now = next;
    else [free[i], free[k]] = [free[k], free[i]];
  }
  ids.slice(0, added).forEach((id, i) => places.set(id, free[i]));
}

/** @type {Placer} */
function byName({ cards }, places, width) {
  const added = cards.filter((c) => !places.has(c.id));
  const row = Math.max(cardHeight + 18, Math.min(110, Math.floor(2900 / cards.length)));
  freePlaces(places, added.length, { width, column: cardWidth + 24, row, shift: 0 }).forEach((p, i) => places.set(added[i].id, p));
}

/**
 * Puts the clients of a workload on its left, and its servers on its right.
 * @type {Placer}
 */
function around({ cards }, places, width) {
  const row = cardHeight + 14;
  const columns = ["from ", "in ", "to "].map((prefix) => cards.filter((c) => c.id.startsWith(prefix)));
  const rows = Math.min(9, Math.max(5, ...columns.map((column) => column.length)));
  columns.forEach((column, i) => {
    const x = left + (i * (width - 2 * left)) / 2;
    const taken = [...places.values()].filter((p) => p.x == x).map((p) => p.y);
    let y = top + (taken.length ? (taken[0] - top) % row : (row * Math.max(0, rows - column.length)) / 2);
    for (const { id } of column.filter((c) => !places.has(c.id))) {
      while (taken.includes(y)) y += row;
      places.set(id, { x, y });
      y += row;
    }
  });
}

/**
 * Adds a place for each card that has none. Only then does it free those of cards that have left, such as ended Jobs.
 * @type {(graph: Graph, places: Places, width: number, ofWorkload: boolean) => void}
 */
export function place(graph, places, width, ofWorkload) {
  if (graph.cards.every((c) => places.has(c.id))) return;
  const present = new Set(graph.cards.map((c) => c.id));
  for (const id of places.keys()) if (!present.has(id)) places.delete(id);
  const placer = ofWorkload ? around : isCrowded(graph) ? byName : byArrows;
  placer(graph, places, width);
}
