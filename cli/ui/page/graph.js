// Sums connections up to the cards and arrows of one level: all namespaces, one namespace or one workload.
import { fullName } from "./common.js";

/**
 * @typedef {{namespace: string, name: string, members?: string[], isNode?: boolean}} Workload
 *   only a folder says for whom a name stands, and which names are those of nodes
 * @typedef {"cut" | "denied" | "unjudged" | "unknown" | "audit" | "allowed" | "closed"} Outcome
 *   cut and unjudged are about unapplied files, unknown lacks the verdict of one end, and closed is a denial that needs no action
 * @typedef {{source: Workload, destination: Workload, port: string, outcome: Outcome, flow: string, kind?: string, note?: string, recorded?: Outcome}} Edge
 *   It has one outcome. If the addresses, families or requests of a pair and a port differ, each outcome has an edge of the same name.
 *   kind says why it is routine, and note follows its port in the list
 * @typedef {{edge: Edge, on: Workload, letter: string}} Mark a routine edge that is a letter on the card of one end
 * @typedef {{namespace?: string, workload?: string}} Scope
 * @typedef {object} Contents
 * @property {Set<string>} members
 * @property {string[]} [standsFor] the members of its one workload
 * @property {Set<string>} letters of its marks
 * @property {Set<string>} ports on which its arrows arrive
 * @property {boolean} isClient an arrow begins at it
 * @typedef {{id: string, title: string, scope: Scope} & Contents & Record<Outcome, number>} Card
 * @typedef {{id: string, from: string, to: string, edges: Edge[]}} Arrow
 * @typedef {{cards: Card[], arrows: Arrow[], edges: Edge[]}} Graph
 */

/** The namespace of outside addresses and DNS names, and that of nodes and API servers; as in menus.go. */
export const outside = "(outside)";
export const nodes = "(nodes)";

/** The namespace of pods whose labels their peer's node did not know. */
const unknownPods = "(unknown pods)";
const unknownPodName = /^(unknown|unknown-pod|unknown-peer-pod|init|identity \d+)$/;

/** @type {Outcome[]} */
export const outcomes = ["cut", "denied", "unjudged", "unknown", "audit", "allowed", "closed"];

const noEdges = { cut: 0, denied: 0, unjudged: 0, unknown: 0, audit: 0, allowed: 0, closed: 0 };

export const alphabetical = new Intl.Collator("en", { numeric: true }).compare;

/** @type {(w: Workload) => string | undefined} the other cluster of the mesh that runs it */
const peerOf = (w) => (w.namespace ? w.name.split("@")[1] : undefined);

/**
 * All workloads of a peer share one namespace, which menus.go knows too.
 * @param {Workload} w
 */
export function namespaceOf(w) {
  if (peerOf(w)) return `(cluster ${peerOf(w)})`;
  if (!w.namespace && unknownPodName.test(w.name)) return unknownPods;
  return w.namespace || (w.isNode || ["host", "remote-node", "kube-apiserver"].includes(w.name) ? nodes : outside);
}

/** @type {(w: Workload) => string} its name within namespaceOf */
const memberName = (w) => (peerOf(w) ? `${w.namespace}/${w.name.split("@")[0]}` : w.name);

/** @param {Edge} e */
export const pairName = (e) => `${fullName(e.source)} → ${fullName(e.destination)}`;

/** @param {Edge} e */
export const edgeName = (e) => `${pairName(e)} ${e.port}`;

/** @type {(scope: Scope, w: Workload) => boolean} */
export const holds = ({ namespace, workload }, w) => !namespace || (namespaceOf(w) == namespace && (!workload || memberName(w) == workload));

/**
 * The menu is about the present, so an edge that unapplied files would change also has its recorded verdict.
 * "allowed" finds all that can pass.
 * @type {(e: Edge, verdict?: string) => boolean}
 */
export function hasVerdict(e, verdict) {
  const present = e.recorded ?? e.outcome;
  if (verdict == "allowed") return ["allowed", "audit", "unknown"].includes(present);
  return !verdict || e.outcome == verdict || present == verdict;
}

/** @type {(scope: Scope, e: Edge) => boolean} */
export const touches = (scope, e) => holds(scope, e.source) || holds(scope, e.destination);

/** @type {(namespace?: string) => boolean} whether it stands for ends that are no known pods */
export const isPseudo = (namespace = "") => [outside, nodes, unknownPods].includes(namespace);

/** @type {(outcome: Outcome) => boolean} whether it may need action */
export const isUrgent = (outcome) => outcome != "allowed" && outcome != "closed";

/** @type {(arrow: Arrow) => Outcome[]} all that it holds, the worst first */
export const outcomesOf = (arrow) => outcomes.filter((o) => arrow.edges.some((e) => e.outcome == o));

/** @type {(arrow: Arrow) => Outcome} */
export const worstOf = (arrow) => outcomesOf(arrow)[0];

/**
 * Returns the edge that an address has selected. Its name outlasts a change of its outcome.
 * @type {(edges: Edge[], now: Record<string, string>) => Edge | undefined}
 */
export function chosenOf(edges, now) {
  const named = now.flow ? edges.filter((e) => edgeName(e) == now.edge) : [];
  return named.find((e) => e.flow == now.flow) ?? named[0];
}

/**
 * Returns the card of an end. A peer of one workload, a node and an outside host have one card as a client and
 * another as a server, so that arrows point from left to right.
 * @type {(scope: Scope, w: Workload, side: "from" | "to") => {id: string, title: string, scope: Scope}}
 */
export function cardFor(scope, w, side) {
  const namespace = namespaceOf(w);
  const workload = scope.workload || namespace == scope.namespace ? memberName(w) : "";

  const isChosen = Boolean(scope.namespace) && holds(scope, w);
  const hasSides = !isChosen && (Boolean(scope.workload) || isPseudo(namespace));
  const place = hasSides ? side : holds(scope, w) ? "in" : "other";
  return { id: `${place} ${namespace}/${workload}`, title: workload || namespace, scope: { namespace, workload } };
}

/**
 * Reports whether an edge is only listed. Each rollout leaves harmless calls of pods that were not known yet, or no longer.
 * @type {(scope: Scope, e: Edge) => boolean}
 */
function isOnlyListed(scope, e) {
  const isHarmless = e.outcome == "closed" || (e.outcome == "allowed" && Boolean(e.kind));
  const hasUnknownPod = [e.source, e.destination].some((w) => namespaceOf(w) == unknownPods);
  return isHarmless && hasUnknownPod && !scope.workload && scope.namespace != unknownPods;
}

/** @type {(all: Edge[], marks: Mark[], scope: Scope) => Graph} */
export function graphOf(all, marks, scope) {
  /** @type {Map<string, Card>} */
  const cards = new Map();
  /** @type {(w: Workload, side: "from" | "to") => Card} */
  const cardOf = (w, side) => {
    const named = cardFor(scope, w, side);
    const card = cards.get(named.id) ?? { ...named, members: new Set(), letters: new Set(), ports: new Set(), isClient: false, ...noEdges };
    cards.set(card.id, card);
    card.members.add(memberName(w));
    if (card.scope.workload) card.standsFor = w.members;
    return card;
  };

  for (const { edge, on, letter } of marks) {
    if (edge.outcome == "allowed") cardOf(on, "from").letters.add(letter);
  }

  /** @type {Map<string, Arrow>} */
  const arrows = new Map();
  const edges = all.filter((e) => touches(scope, e));
  const drawn = edges.filter((e) => !isOnlyListed(scope, e));
  for (const e of drawn.length > 0 ? drawn : edges) {
    const from = cardOf(e.source, "from");
    const to = cardOf(e.destination, "to");
    for (const card of new Set([from, to])) card[e.outcome]++;
    if (from == to && !scope.namespace) continue;

    const id = `${from.id} ${to.id}`;
    const arrow = arrows.get(id) ?? { id, from: from.id, to: to.id, edges: [] };
    arrows.set(id, arrow);
    arrow.edges.push(e);

    from.isClient = true;
    if (e.outcome == "allowed") to.ports.add(e.port);
  }

  /** @type {(a: {id: string}, b: {id: string}) => number} */
  const byId = (a, b) => alphabetical(a.id, b.id);
  return { edges, cards: [...cards.values()].sort(byId), arrows: [...arrows.values()].sort(byId) };
}
