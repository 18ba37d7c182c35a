// Orders the cards of each column so that few arrows cross.

/**
 * @typedef {object} Ranked dagre's graph while it is ordered. Even ranks are columns, and odd ones hold only points of arrows.
 * @property {() => string[]} nodes
 * @property {(id: string) => {rank: number, order: number}} node
 * @property {(id: string) => string[]} predecessors
 * @property {(id: string) => string[]} successors
 * @typedef {{order: number}} Place
 * @typedef {{place: Place, left: Place[], right: Place[]}} Member a card or a passing arrow, with its peers in the next columns
 */

const sweeps = 4; // over all columns, after which few moves still help
const effort = 300_000; // pairs of members that a level may compare for its further attempts

/** @type {(a: Place[], b: Place[]) => number} the crossings of the arrows to a with those to b, which begin below them */
function crossings(a, b) {
  let sum = 0;
  for (const p of a) for (const q of b) if (p.order > q.order) sum++;
  return sum;
}

/** @type {(columns: Member[][]) => number} */
function allCrossings(columns) {
  const ofColumn = (/** @type {Member[]} */ column) => column.flatMap((a, i) => column.slice(i + 1).map((b) => crossings(a.right, b.right)));
  return columns.flatMap(ofColumn).reduce((sum, n) => sum + n, 0);
}

/** @type {(column: Member[]) => void} */
const renumber = (column) => column.forEach((member, i) => (member.place.order = i));

/**
 * Moves each member of a column to the position with the fewest crossings.
 * @type {(column: Member[], prefersTop: boolean) => void}
 */
function sift(column, prefersTop) {
  /** @type {(upper: Member, lower: Member) => number} */
  const cost = (upper, lower) => crossings(upper.left, lower.left) + crossings(upper.right, lower.right);

  for (const member of [...column]) {
    column.splice(column.indexOf(member), 1);
    const gains = [0];
    for (const other of column) gains.push(gains[gains.length - 1] + cost(member, other) - cost(other, member));

    const best = Math.max(...gains);
    column.splice(prefersTop ? gains.indexOf(best) : gains.lastIndexOf(best), 0, member);
  }
  renumber(column);
}

/** @type {(columns: Member[][], first: number) => Member[][]} */
function siftAll(columns, first) {
  for (let i = 0; i < sweeps * columns.length; i++) {
    sift(columns[(first + i) % columns.length], Math.floor(i / columns.length) % 2 == 1);
  }
  return columns;
}

/**
 * Sifts the columns. Single moves soon get stuck, so each further attempt first shuffles one column.
 * @type {(columns: Member[][], shuffled: <T>(list: T[]) => T[]) => void}
 */
function improve(columns, shuffled) {
  const pairs = sweeps * columns.reduce((sum, column) => sum + column.length ** 2, 0);
  const attempts = Math.min(40, Math.floor(effort / pairs));

  let best = siftAll(columns, 0);
  for (let i = 0; i < attempts && allCrossings(best) > 0; i++) {
    const next = best.map((column, k) => (k == i % columns.length ? shuffled(column) : [...column]));
    const before = allCrossings(best);
    next.forEach(renumber);
    if (allCrossings(siftAll(next, i + 1)) <= before) best = next;
    best.forEach(renumber);
  }
}

/**
 * Improves the order that dagre has given to its ranks.
 * @type {(g: Ranked, shuffled: <T>(list: T[]) => T[]) => void}
 */
export function untangle(g, shuffled) {
  /** @type {(a: string, b: string) => number} */
  const byOrder = (a, b) => g.node(a).order - g.node(b).order;
  /** @type {string[][]} */
  const ranks = [];
  for (const id of g.nodes().sort(byOrder)) (ranks[g.node(id).rank] ??= []).push(id);

  /** @type {(id: string, side: "predecessors" | "successors") => Place[]} */
  const peers = (id, side) => g[side](id).map((between) => g.node(g[side](between)[0]));
  /** @type {(id: string) => Member} */
  const memberOf = (id) => ({ place: g.node(id), left: peers(id, "predecessors"), right: peers(id, "successors") });
  improve(ranks.filter((_, i) => i % 2 == 0).map((rank) => rank.map(memberOf)), shuffled);

  for (const rank of ranks.filter((_, i) => i % 2 == 1)) {
    rank.sort((a, b) => byOrder(g.predecessors(a)[0], g.predecessors(b)[0]) || byOrder(g.successors(a)[0], g.successors(b)[0]));
    rank.forEach((id, i) => (g.node(id).order = i));
  }
}
