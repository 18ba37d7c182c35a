// Arranges a level in columns, with clients to the left of their servers.
import * as dagre from "./lib/dagre.js";
import { boxAround, cardHeight, cardWidth, columnsOf, extend, placeOf, pointsOf, rowGap } from "./places.js";
import { countCrossings, routesOf } from "./routes.js";
import { untangle } from "./untangle.js";

/**
 * @typedef {import("./graph.js").Arrow} Arrow
 * @typedef {import("./graph.js").Graph} Graph
 * @typedef {import("./places.js").Layout} Layout
 * @typedef {import("./places.js").Point} Point
 */

const narrowGap = 60; // between columns; it has room for a label
const roomyGap = 110; // worth a smaller scale, down to roomyScale
const roomyScale = 0.85;
const widestGap = 200;
const orders = 4;
const heightPerCrossing = 50; // pixels that are as bad as a crossing

/** @typedef {<T>(list: T[]) => T[]} Shuffle */

/** @type {() => Shuffle} its results are the same each time */
function newShuffle() {
  let seed = 1;
  const random = () => (seed = (seed * 48271) % 2147483647);
  return (list) => list.map((item) => ({ item, key: random() })).sort((a, b) => a.key - b.key).map(({ item }) => item);
}

/** @type {(cards: string[], arrows: Arrow[], shuffled: Shuffle) => Layout} */
function byDagre(cards, arrows, shuffled) {
  // Dagre keeps ids as the keys of objects, so it gets none that a user has chosen.
  const keys = new Map(cards.map((id, i) => [id, `card${i}`]));
  const g = new dagre.Graph().setGraph({ rankdir: "LR", acyclicer: "greedy", nodesep: rowGap, edgesep: 7, ranksep: narrowGap });
  for (const key of keys.values()) g.setNode(key, { width: cardWidth, height: cardHeight });

  // Of two opposite arrows, the one whose calls pass points to the right.
  const pairs = new Set(arrows.map((a) => `${a.from} ${a.to}`));
  const leads = (/** @type {Arrow} */ a) => pairs.has(`${a.to} ${a.from}`) && a.edges.some((e) => e.outcome == "allowed");
  for (const a of arrows) g.setEdge(keys.get(a.from), keys.get(a.to), { weight: leads(a) ? 4 : 1 });

  /** @type {(ranked: import("./untangle.js").Ranked, order: Function) => void} */
  const customOrder = (ranked, order) => {
    order(ranked, {});
    untangle(ranked, shuffled);
  };
  dagre.layout(g, { useDynamic: false, customOrder });

  /** @type {(p: Point) => Point} */
  const copy = ({ x, y }) => ({ x, y });
  const places = new Map(cards.map((id) => [id, copy(g.node(keys.get(id)))]));
  const columns = new Set([...places.values()].map((p) => p.x));

  /** @type {(a: Arrow) => Point[]} */
  const innerPoints = (a) => g.edge(keys.get(a.from), keys.get(a.to)).points.slice(1, -1);
  const bends = new Map(arrows.map((a) => [a.id, innerPoints(a).filter((p) => columns.has(p.x)).map(copy)]));
  return { places, bends };
}

/**
 * Returns the best layout of some fixed orders, because dagre's result depends on the order of its input.
 * @type {(arrows: Arrow[]) => Layout}
 */
function bestOrder(arrows) {
  const shuffled = newShuffle();
  const cards = [...new Set(arrows.flatMap((a) => [a.from, a.to]))].sort();
  const byName = byDagre([...cards].reverse(), [...arrows].reverse(), shuffled); // dagre fills a column from below
  const isLarge = cards.length > 60 || arrows.length > 120;
  if (isLarge || countCrossings(routesOf(byName, arrows)) == 0) return byName;

  const others = Array.from({ length: orders - 1 }, () => byDagre(shuffled(cards), shuffled(arrows), shuffled));
  const tries = [byName, ...others].map((layout) => {
    const cost = countCrossings(routesOf(layout, arrows)) + boxAround(pointsOf(layout)).height / heightPerCrossing;
    return { layout, cost };
  });
  return tries.sort((a, b) => a.cost - b.cost)[0].layout;
}

/** @type {(layout: Layout, arrows: Arrow[], columns: number[]) => number[]} for each gap, a measure of how much its arrows climb and fall */
function steepnessOf(layout, arrows, columns) {
  const climbs = columns.slice(1).map(() => 1);
  for (const a of arrows) {
    const stops = [placeOf(layout, a.from), ...(layout.bends.get(a.id) ?? []), placeOf(layout, a.to)];
    for (let i = 1; i < stops.length; i++) {
      climbs[columns.indexOf(Math.min(stops[i - 1].x, stops[i].x))] += Math.abs(stops[i].y - stops[i - 1].y);
    }
  }
  return climbs;
}

/**
 * Moves the columns apart as far as the room allows. Wider gaps make flatter curves, so the steepest get most.
 * @type {(layout: Layout, arrows: Arrow[], room: import("./places.js").Size) => void}
 */
function widen(layout, arrows, room) {
  const box = boxAround(pointsOf(layout));
  const columns = columnsOf(layout);
  const steepness = steepnessOf(layout, arrows, columns);
  const total = steepness.reduce((sum, n) => sum + n);

  const filling = room.width / Math.min(1.1, room.height / box.height);
  const roomy = Math.min(room.width / roomyScale, box.width + steepness.length * (roomyGap - narrowGap));
  const spare = Math.max(0, filling - box.width, roomy - box.width);

  const moved = [0];
  for (const own of steepness) {
    const share = (own / total + 1 / steepness.length) / 2;
    moved.push(moved[moved.length - 1] + cardWidth + Math.floor(Math.min(widestGap, narrowGap + share * spare)));
  }
  for (const p of pointsOf(layout)) p.x = moved[columns.indexOf(p.x)];
}

/**
 * Moves the rows of a flat layout apart, the further the more arrows a card has.
 * @type {(layout: Layout, arrows: Arrow[], room: import("./places.js").Size) => void}
 */
function heighten(layout, arrows, room) {
  const box = boxAround(pointsOf(layout));
  const wanted = (0.75 * room.height) / Math.min(1.1, room.width / box.width);
  const factor = Math.max(1, Math.min(wanted / box.height, arrows.length / layout.places.size));
  for (const p of pointsOf(layout)) p.y *= factor;
}

/** @type {(graph: Graph, room: import("./places.js").Size) => Layout} the same for the same graph and room */
export function arrange(graph, room) {
  const arrows = graph.arrows.filter((a) => a.from != a.to);
  const layout = arrows.length > 0 ? bestOrder(arrows) : { places: new Map(), bends: new Map() };
  if (arrows.length > 0) {
    widen(layout, arrows, room);
    heighten(layout, arrows, room);
  }

  extend(layout, graph);
  return layout;
}
