// The curves of arrows, and the places of their labels.
import { cardHeight, cardWidth, near } from "./places.js";

/**
 * @typedef {import("./places.js").Point} Point
 * @typedef {{path: string, spots: Point[]}} Route spots are the places for a label, the best first
 */

/** @type {(...points: Point[]) => string} */
const text = (...points) => points.map((p) => `${p.x.toFixed(1)} ${p.y.toFixed(1)}`).join(" ");

/**
 * Returns where the line from the middle of a card to a point leaves the card.
 * @type {(card: Point, to: Point) => Point}
 */
function border(card, to) {
  const dx = to.x - card.x, dy = to.y - card.y;
  const part = Math.min((cardWidth / 2 + 3) / Math.abs(dx), (cardHeight / 2 + 3) / Math.abs(dy));
  return { x: card.x + part * dx, y: card.y + part * dy };
}

/** @type {(from: Point, to: Point, bend: number) => Route} */
function curve(from, to, bend) {
  const k = bend / Math.hypot(to.x - from.x, to.y - from.y);
  const via = { x: (from.x + to.x) / 2 + k * (to.y - from.y), y: (from.y + to.y) / 2 - k * (to.x - from.x) };
  const a = border(from, via), b = border(to, via);
  /** @type {(t: number, axis: "x" | "y") => number} */
  const at = (t, axis) => (1 - t) ** 2 * a[axis] + 2 * t * (1 - t) * via[axis] + t ** 2 * b[axis];
  return { path: `M${text(a)}Q${text(via, b)}`, spots: [0.5, 0.4, 0.6, 0.3, 0.7, 0.2, 0.8, 0.12, 0.88].map((t) => ({ x: at(t, "x"), y: at(t, "y") })) };
}

/** @type {(card: Point) => Route} */
export function loop({ x, y }) {
  const top = y - cardHeight / 2 - 2;
  return { path: `M${x - 56} ${top}v-12q0 -10 10 -10h92q10 0 10 10v12`, spots: [{ x, y: top - 22 }] };
}

/**
 * Joins two cards by the flattest curve that avoids the others. A twin has an arrow in the other direction beside it.
 * @type {(from: Point, to: Point, cards: Point[], twin: boolean) => Route}
 */
export function between(from, to, cards, twin) {
  const curves = (twin ? [38, 90, 130, 210] : [0, 50, -50, 110, -110, 210, -210]).map((bend) => curve(from, to, bend));
  /** @param {Point} p */
  const hidden = (p) => p.x < 10 || p.y < 10 || cards.some((c) => c != from && c != to && near(c, p, cardWidth / 2 + 6, cardHeight / 2 + 6));
  return curves.find((c) => !c.spots.some(hidden)) ?? curves[0];
}

/**
 * Joins a workload and one of its peers. The label lies beside the peer, where no other arrow is.
 * @type {(from: Point, to: Point, inwards: boolean) => Route}
 */
export function spoke(from, to, inwards) {
  const a = { x: from.x + cardWidth / 2, y: from.y }, b = { x: to.x - cardWidth / 2 - 2, y: to.y };
  const [begin, end] = inwards ? [a.x + 130, b.x - 10] : [a.x, b.x - 140];
  const middle = (begin + end) / 2;
  return { path: `M${text(a)}H${begin}C${middle} ${a.y} ${middle} ${b.y} ${end} ${b.y}H${b.x}`, spots: [inwards ? { x: a.x + 72, y: a.y } : { x: b.x - 80, y: b.y }] };
}
