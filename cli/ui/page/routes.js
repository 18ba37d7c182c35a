// The curves of arrows. An arrow runs level through a column, and bends only between columns.
import { cardHeight, cardWidth, placeOf } from "./places.js";

/**
 * @typedef {import("./graph.js").Arrow} Arrow
 * @typedef {import("./places.js").Layout} Layout
 * @typedef {import("./places.js").Point} Point
 * @typedef {{path: string, points: Point[]}} Route its points lie on the path, and begin at the end that has more room for a label
 * @typedef {{point: Point, next: Point, rivals: number}} End rivals counts the ends on the same side of its card
 */

const samples = 8; // of each curve
const bulge = 44; // of an arrow within one column

/** @type {(...points: Point[]) => string} */
const text = (...points) => points.map((p) => `${p.x.toFixed(1)} ${p.y.toFixed(1)}`).join(" ");

/** @type {(card: Point) => Route} a card's arrow to itself */
function loop(card) {
  const x = card.x - cardWidth / 2 + 12;
  const y = card.y + cardHeight / 2;
  return { path: `M${x + 44} ${y}v7q0 7 -7 7h-30q-7 0 -7 -7v-7`, points: [{ x: x + 28, y: y + 12 }] };
}

/** @type {(from: Point, to: Point) => Point[]} the four points of a curve from one column to the next */
function curve(from, to) {
  const direction = Math.sign(to.x - from.x);
  const begin = { x: from.x + ((direction || 1) * cardWidth) / 2, y: from.y };
  const end = { x: to.x - ((direction || -1) * cardWidth) / 2, y: to.y };
  const x = direction == 0 ? begin.x + bulge : (begin.x + end.x) / 2;
  return [begin, { x, y: begin.y }, { x, y: end.y }, end];
}

/** @type {(curve: Point[]) => Point[]} */
function sample([a, b, c, d]) {
  /** @type {(t: number, axis: "x" | "y") => number} */
  const at = (t, axis) => (1 - t) ** 3 * a[axis] + 3 * t * (1 - t) * ((1 - t) * b[axis] + t * c[axis]) + t ** 3 * d[axis];
  return Array.from({ length: samples + 1 }, (_, i) => ({ x: at(i / samples, "x"), y: at(i / samples, "y") }));
}

/**
 * Spreads the ends on each side of a card, in the order of their next points.
 * @type {(ends: End[]) => void}
 */
function spread(ends) {
  /** @type {Map<string, End[]>} */
  const sides = new Map();
  for (const end of ends) {
    const side = `${text(end.point)} ${end.next.x < end.point.x}`;
    sides.set(side, [...(sides.get(side) ?? []), end]);
  }

  for (const side of sides.values()) {
    const distance = Math.min(9, (cardHeight - 8) / side.length);
    side.sort((a, b) => a.next.y - b.next.y).forEach((end, i) => {
      end.point = { x: end.point.x, y: end.point.y + (i - (side.length - 1) / 2) * distance };
      end.rivals = side.length;
    });
  }
}

/** @type {(layout: Layout, arrows: Arrow[]) => Route[]} one for each arrow */
export function routesOf(layout, arrows) {
  const ways = arrows.map((a) => {
    const from = placeOf(layout, a.from);
    const to = placeOf(layout, a.to);
    const bends = layout.bends.get(a.id) ?? [];
    const first = { point: from, next: bends[0] ?? to, rivals: 0 };
    const last = { point: to, next: bends.at(-1) ?? from, rivals: 0 };
    return { first, bends, last, isLoop: a.from == a.to };
  });
  spread(ways.flatMap((way) => (way.isLoop ? [] : [way.first, way.last])));

  return ways.map(({ first, bends, last, isLoop }) => {
    if (isLoop) return loop(first.point);

    const stops = [first.point, ...bends, last.point];
    const curves = stops.slice(1).map((stop, i) => curve(stops[i], stop));
    const path = curves.map(([begin, ...others], i) => `${i == 0 ? "M" : "L"}${text(begin)}C${text(...others)}`).join("");
    const points = curves.flatMap(sample);
    return { path, points: first.rivals < last.rivals ? points : points.reverse() };
  });
}

/** @type {(a: Point, b: Point, p: Point) => number} its sign says on which side of the line from a to b the point lies */
const side = (a, b, p) => (b.x - a.x) * (p.y - a.y) - (b.y - a.y) * (p.x - a.x);

/** @type {(s: Point[], t: Point[]) => boolean} */
function cross(s, t) {
  for (let i = 1; i < s.length; i++) {
    for (let k = 1; k < t.length; k++) {
      const dividesT = side(s[i - 1], s[i], t[k - 1]) > 0 != side(s[i - 1], s[i], t[k]) > 0;
      if (dividesT && side(t[k - 1], t[k], s[i - 1]) > 0 != side(t[k - 1], t[k], s[i]) > 0) return true;
    }
  }
  return false;
}

/** @type {(routes: Route[]) => number} the pairs that cross */
export const countCrossings = (routes) => routes.flatMap((a, i) => routes.slice(0, i).filter((b) => cross(a.points, b.points))).length;
